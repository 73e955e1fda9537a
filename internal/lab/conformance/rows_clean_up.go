package conformance

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var cleanUpRows = []Row{
	{
		"clean-up/on-abort",
		"A clean-up is a child with `on_abort`. It is sent once, and the handler does not wait for it.",
		may | announced, cleanUpIsRegistered,
	},
	{
		"clean-up/journal-outdated",
		"With `journal_outdated` the handler does not run. The journal is replaced, and keeps only the failures " +
			"after which something began that the task still has.",
		may | announced, outdatedJournalIsCut,
	},
	{
		"clean-up/retry-from",
		"A client retries a task from a name. A refusal is an error.",
		may | announced, taskIsRetriedFromAName,
	},
	{
		"clean-up/repair",
		"A retry with `dry_run` is a RepairTask.",
		may | announced, retryIsARepair,
	},
}

var release = script.Action{Do: "on_abort", Name: "release", Value: "order"}

func cleanUpIsRegistered(x *scene) {
	r := x.savingWorker().newRun(release, nap)
	r.waits("sleep nap")
	r.wake("nap")
	r.returns("-,-")
	equal(x, "the number of children", len(r.children), 1)
	c, t := r.children[0], r.children[0].GetTask()
	got := []string{c.GetName(), t.GetFunction(), string(t.GetPayload()) + t.GetText()}
	equal(x, "the name, function and payload", got, []string{"release", "exam.child", "order"})
	x.check(c.GetOnAbort() && t.GetAfter() == nil, "want on_abort without after, got {%v}", c)
}

func outdatedJournalIsCut(x *scene) {
	r := x.savingWorker().newRun(
		swallowed(failingStep("a")), stepCall("b", "two"), swallowed(failingStep("c")), stepCall("d", "four"),
		failingStep("e"))
	r.fails(declined)
	r.wantRan("a", "b", "c", "d", "e")

	r.saved.Steps = slices.DeleteFunc(r.saved.GetSteps(), func(s *pb.Step) bool { return s.GetName() == "d" })
	r.saved.JournalOutdated = true
	r.assign()
	result := r.finish()
	givenBack := r.s.failed(r.last, reason.Cancelled).GetRetry() && len(result.GetSuspend()) == 0
	x.check(givenBack && result.GetReplacesJournal(), "want retry and replaces_journal, got {%v}", result)
	r.wantRan()

	r.saved.JournalOutdated = false
	r.calls[0], r.calls[2] = swallowed(stepCall("a", "one")), swallowed(stepCall("c", "three"))
	r.calls[4] = stepCall("e", "five")
	r.returns("swallowed,two,three,four,five")
	r.wantRan("c", "d", "e")
}

func taskIsRetriedFromAName(x *scene) {
	x.connect()
	c := x.call("retry", "a", script.Call{From: "charge"})
	retry := next(x, "RetryTask", &x.balancer.retries)
	equal(x, "the id and name", []string{retry.request.GetTaskId(), retry.request.GetFromName()}, []string{"a", "charge"})
	retry.end(x.refusal(codes.FailedPrecondition, reason.StepNotFound))
	x.refused(c, codes.FailedPrecondition, reason.StepNotFound)
}

func (s services) RetryTask(ctx context.Context, q *pb.RetryTaskRequest) (*pb.RetryTaskResponse, error) {
	return serveUnary(ctx, s.x, &s.x.balancer.retries, q)
}

func retryIsARepair(x *scene) {
	x.connect()
	c := x.call("retry", "a", script.Call{From: "charge", DryRun: true})
	repair := next(x, "RepairTask", &x.balancer.repairs)
	equal(x, "the name", repair.request.GetRetry().GetFromName(), "charge")
	equal(x, "dry_run", repair.request.GetDryRun(), true)
	repair.end(x.refusal(codes.FailedPrecondition, reason.StepNotFound))
	x.refused(c, codes.FailedPrecondition, reason.StepNotFound)
}

func (s services) RepairTask(ctx context.Context, q *pb.RepairTaskRequest) (*pb.RepairTaskResponse, error) {
	return serveUnary(ctx, s.x, &s.x.balancer.repairs, q)
}
