package conformance

import (
	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var lifeRows = []Row{
	{
		"signals/begin-again",
		"Beginning again is one save with the payload, after which the task is given back. " +
			"A handler that swallows it begins nothing more.",
		may | announced, taskBeginsAgain,
	},
	{
		"signals/begin-again-refused",
		"If that save is refused, the attempt fails with its reason. Inside a step, the call fails with INVALID_STEP.",
		may | announced, beginningIsRefused,
	},
	{
		"signals/drop-signal",
		"A client's retry can drop a signal.",
		may | announced, func(x *scene) {
			x.connect()
			x.call("retry", "a", dropSignal)
			equal(x, "drop_signal", next(x, "RetryTask", &x.balancer.retries).request.GetDropSignal(), true)
		},
	},
}

var (
	beginAgain = script.Action{Do: "begin_again", Value: "next"}
	dropSignal = script.Call{From: "first", DropSignal: true}
)

func taskBeginsAgain(x *scene) {
	s := x.savingWorker()
	for _, call := range []script.Action{beginAgain, swallowed(beginAgain)} {
		r := s.newRun(receiveCall("first"), stepCall("a", "one"), call, swallowed(stepCall("b", "two")))
		r.signal("message", "s1", "1")
		r.assign()
		result := r.finish()
		givenBack := result.GetFailure().GetReason() == string(reason.Cancelled) && result.GetFailure().GetRetry()
		x.check(givenBack && len(result.GetSuspend()) == 0, "want the task back without a wait, got {%v}", result)
		r.wantRan("a")
		equal(x, "the number of saves that begin again", len(r.lives), 1)
		equal(x, "the payload", string(r.lives[0].GetPayload()), "next")
		equal(x, "the number of undelivered receives", len(r.lives[0].GetUndelivered()), 0)
	}
}

func beginningIsRefused(x *scene) {
	s := x.savingWorker()
	r := s.newRun(swallowed(beginAgain))
	r.refusal = &pb.Error{Reason: string(reason.PayloadTooLarge), Message: "the payload is too large"}
	r.fails(reason.PayloadTooLarge)

	r = s.newRun(script.Action{Do: "step", Name: "a", Calls: []script.Action{beginAgain}})
	r.fails(reason.InvalidStep)
	equal(x, "the number of saves that begin again", len(r.lives), 0)
}
