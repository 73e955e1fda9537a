package conformance

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

// failedStepRows are the rows of the group replay that look at the wire, and not at effects.
var failedStepRows = []Row{
	{
		"replay/progress-held",
		"A replay sends only its last report of progress.",
		may | announced | timed, progressIsHeld,
	},
	{
		"replay/failed-steps",
		"A caught failure is reported once, with its type, message and tries, and again when a retry will repeat it.",
		may | announced, failedStepsAreReported,
	},
	{
		"replay/step-key",
		"A step's key derives from `key_seed` and its name.",
		may | announced, stepHasAKey,
	},
	{
		"replay/client-repeats",
		"A client's retry can repeat all failed steps, or named ones.",
		may | announced, retryRepeatsSteps,
	},
	{
		"replay/unprintable-error",
		"An attempt gets its answer and frees its slot, whatever its error does when it is read or printed.",
		may | announced, func(x *scene) {
			s := x.worker(script.Worker{Slots: 1})
			t := s.do(script.Action{Do: "unprintable"})
			s.failed(t, crashReasons...)
			s.probe()
		},
	},
}

func progressIsHeld(x *scene) {
	progress := func(percent int) script.Action { return script.Action{Do: "progress", N: percent} }
	r := x.newHandlerRun(calls{progress(10), step("a"), progress(50), sleep("nap"), progress(90), step("b")})
	r.waits("sleep nap")
	r.wake("nap")
	r.returns("")
	var sent []float64
	for _, item := range r.s.output[r.last.GetToken()] {
		if p := item.GetProgress(); p != nil {
			sent = append(sent, p.GetPercent())
		}
	}
	equal(x, "the progress in the output of the replay", sent, []float64{90})
}

func failedStepsAreReported(x *scene) {
	charge := script.Action{Do: "step", Name: "charge", Attempts: 2, BackoffMs: 1, Decision: new(false)}
	handler := append(saga(charge, step("release"), sleep("nap"), raise("first")), orElse(step("mail")))
	r := x.newHandlerRun(handler)
	reported := func() (names []string) {
		for _, f := range r.failedSteps {
			names = append(names, f.GetName())
		}
		return names
	}

	act{declined: "charge", ran: "charge charge release", ends: suspends}.play(r, handler)
	equal(x, "the reported steps", reported(), []string{"charge"})
	f := r.failedSteps[0]
	whole := strings.HasSuffix(f.GetErrorType(), "ExamDeclined") && strings.Contains(f.GetMessage(), "status 402")
	x.check(whole && f.GetTries() == 2, "want ExamDeclined, its message and 2 tries, got {%v}", f)

	act{ends: fails}.play(r, handler)
	equal(x, "repeated_steps", r.s.result(r.last).GetRepeatedSteps(), []string{"charge"})

	act{busy: "mail", ran: "charge ship mail", ends: succeeds}.play(r, handler)
	equal(x, "the reported steps", reported(), []string{"charge", "mail"})
}

func stepHasAKey(x *scene) {
	r := x.newHandlerRun(calls{{Do: "step", Name: "pay/ü", Key: true}})
	r.saved.KeySeed = []byte("\x00\xffseed")
	digest := sha256.Sum256(slices.Concat(r.saved.GetKeySeed(), []byte("pay/ü")))
	r.returns(fmt.Sprintf("%x", digest[:16]))
}

func retryRepeatsSteps(x *scene) {
	x.connect()
	sent := func(call script.Call) *pb.RetryTaskRequest {
		c := x.call("retry", "a", call)
		retry := next(x, "RetryTask", &x.balancer.retries)
		retry.end(x.refusal(codes.FailedPrecondition, reason.StepNotFound))
		x.refused(c, codes.FailedPrecondition, reason.StepNotFound)
		return retry.request
	}
	equal(x, "repeat_failed", sent(script.Call{RepeatFailed: true}).GetRepeatFailed(), true)
	names := []string{"charge", "mail"}
	equal(x, "repeat_steps", sent(script.Call{Repeat: names}).GetRepeatSteps(), names)
}
