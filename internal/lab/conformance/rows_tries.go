package conformance

import (
	"fmt"
	"slices"
	"strings"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var tryRows = []Row{
	{
		"tries/short-pause",
		"A step with attempts is tried again within one pass. The handler's own failure is not.",
		may | announced, stepIsTriedAgain,
	},
	{
		"tries/long-pause",
		"A pause above a second is the sleep NAME~retry/N, and the tries are counted across passes. " +
			"After the last one has failed the task, a retry gets all tries again, with new sleeps.",
		may | announced, triesAreCounted,
	},
	{
		"tries/timeout",
		"The timeout of a step cancels each try. After the last one, the reason is STEP_TIMEOUT.",
		may | announced, stepTimesOut,
	},
	{
		"tries/error-is-reported",
		"The sleep before a step's next try has the error of the last one.",
		may | announced, backoffHasTheError,
	},
	{
		"tries/fallback-of-a-child",
		"A step that begins after the failure of a child sends `handles_children`, also if it then fails.",
		may | announced, fallbackHandlesChildren,
	},
}

var stepNameRows = []Row{
	{
		"step-names/failure",
		"A failure names the step or the child whose error has escaped, and no other.",
		may | announced, failureNamesItsStep,
	},
	{
		"step-names/running",
		"A step that takes some time is reported, with its try and the last error, and so is its end.",
		may | announced, runningStepIsReported,
	},
	{
		"step-names/output",
		"An item of data names the innermost step, and the first one of each try has `begins`.",
		may | announced, outputNamesItsStep,
	},
	{
		"step-names/reader",
		"A reader gets the step of each item, and learns of a step that runs again.",
		may | announced, readerLearnsOfSteps,
	},
}

// flaky returns a step a whose first tries in each pass fail.
func flaky(failures, attempts int, backoffMs int64) script.Action {
	return script.Action{Do: "step", Name: "a", Value: "one", N: failures, Attempts: attempts, BackoffMs: backoffMs}
}

func stepIsTriedAgain(x *scene) {
	s := x.savingWorker()
	r := s.newRun(flaky(2, 3, 10))
	r.returns("one")
	r.wantRan("a", "a", "a")
	equal(x, "the number of sleeps", len(r.sleeps), 0)

	r = s.newRun(flaky(2, 2, 10))
	f := r.fails(reason.HandlerError)
	x.check(strings.Contains(f.GetMessage(), "try 2"), "want the error of the last try, got {%v}", f)
	r.wantRan("a", "a")

	r = s.newRun(script.Action{Do: "step", Name: "a", Reason: declined, Attempts: 3, BackoffMs: 10})
	r.fails(declined)
	r.wantRan("a")
}

func triesAreCounted(x *scene) {
	r := x.savingWorker().newRun(flaky(1, 3, 5000))
	for _, pause := range []string{"a~retry/1", "a~retry/2"} {
		r.waits("sleep " + pause)
		r.waits("sleep " + pause) // the task was woken for nothing
		r.wantRan("a")
		r.wake(pause)
	}
	r.fails(reason.HandlerError)
	r.wantRan("a")

	waits := r.advance().GetSuspend()
	r.wantRan("a")
	x.check(len(waits) == 1 && waits[0].GetSleepMs() > 1000, "after the retry, want a pause, got the waits %v", waits)
	r.wake(waits[0].GetSleepName())
	r.calls[0].N = 0
	r.returns("one")
	r.wantRan("a")
}

func stepTimesOut(x *scene) {
	slow := flaky(0, 2, 10)
	slow.Hang, slow.TimeoutMs = true, 100
	r := x.savingWorker().newRun(slow)
	equal(x, "the failure's step", r.fails(reason.StepTimeout).GetStep(), "a")
	r.wantRan("a", "a")
}

func backoffHasTheError(x *scene) {
	waits := x.savingWorker().newRun(flaky(1, 2, 5000)).advance().GetSuspend()
	x.check(len(waits) == 1 && strings.Contains(waits[0].GetErrorMessage(), "try 1"), "got the waits %v", waits)
}

func fallbackHandlesChildren(x *scene) {
	s := x.savingWorker()
	for _, state := range []pb.TaskState{pb.TaskState_TASK_STATE_SUCCEEDED, pb.TaskState_TASK_STATE_FAILED} {
		r := s.newRun(childCalls[0], swallowed(childCalls[1]), failingStep("b"))
		child, failed := &pb.Input{Name: "a", TaskId: "id-a", State: state}, state == pb.TaskState_TASK_STATE_FAILED
		if failed {
			child.Failure = &pb.Failure{Reason: declined}
		}
		r.saved.Inputs = []*pb.Input{child}
		r.fails(declined)
		equal(x, "handles_children", r.handledChildren, failed)
	}
}

func failureNamesItsStep(x *scene) {
	s := x.savingWorker()
	r := s.newRun(swallowed(failingStep("a")), stepCall("b", "two"), failingStep("c"))
	equal(x, "the failure's step", r.fails(declined).GetStep(), "c")

	r = s.newRun(childCalls...)
	r.saved.Inputs = []*pb.Input{{
		Name: "a", TaskId: "id-a", State: pb.TaskState_TASK_STATE_FAILED, Failure: &pb.Failure{Reason: declined},
	}}
	equal(x, "the failure's step", r.fails(reason.DependencyFailed).GetStep(), "a")

	own := s.do(script.Action{Do: "fail", Reason: declined, Message: "no"})
	equal(x, "the step of the handler's own failure", s.failed(own, declined).GetStep(), "")
}

func runningStepIsReported(x *scene) {
	slow := flaky(1, 2, 10)
	slow.Hang = true
	r := x.savingWorker().newRun(slow, stepCall("b", "two"))
	s, t := r.s, r.assign()
	reported := func(name string, try int32) bool {
		last := s.runningSteps[t.GetToken()]
		return last != nil && last.GetName() == name && (name == "" || last.GetTryNumber() == try)
	}
	serveUntil := func(what string, holds func() bool) {
		for s.until(what, func() bool { return holds() || len(s.saves) > 0 }); !holds(); {
			save := s.save(t)
			s.answer(save, r.apply(save))
			s.until(what, func() bool { return holds() || len(s.saves) > 0 })
		}
	}
	serveUntil("a report of the second try", func() bool { return reported("a", 2) })
	last := s.runningSteps[t.GetToken()]
	x.check(strings.Contains(last.GetLastError(), "try 1"), "want the error of the first try, got {%v}", last)
	x.release(t)
	savesB := func() bool {
		return slices.ContainsFunc(s.saves, func(save *pb.Save) bool {
			return len(save.GetSteps()) > 0 && save.GetSteps()[0].GetName() == "b"
		})
	}
	serveUntil("the save of the next step", savesB)
	s.until("a report that the step has ended", func() bool { return reported("", 0) || reported("b", 1) })
	equal(x, "the result", string(r.finish().GetResult()), "one,two")
}

func outputNamesItsStep(x *scene) {
	emit := func(value string) script.Action { return script.Action{Do: "emit", Value: value} }
	inner := stepCall("inner", "")
	inner.Calls = []script.Action{emit("3")}
	outer := stepCall("outer", "")
	outer.Calls = []script.Action{emit("2"), inner, emit("4")}
	again := flaky(1, 2, 10)
	again.Calls = []script.Action{emit("5"), emit("6")}
	r := x.savingWorker().newRun(emit("1"), outer, again, emit("7"))
	r.assign()
	equal(x, "the result", string(r.finish().GetResult()), "-,,one,-")
	var got []string
	for _, item := range r.s.output[r.last.GetToken()] {
		if item.GetData() != nil {
			got = append(got, fmt.Sprintf("%s %s %v", item.GetData(), item.GetStep(), item.GetBegins()))
		}
	}
	equal(x, "the data, step and begins of the items", got, []string{
		"1  false", "2 outer true", "3 inner true", "4 outer false",
		"5 a true", "6 a false", "5 a true", "6 a false", "7  false",
	})
}

func readerLearnsOfSteps(x *scene) {
	c := x.output(script.Call{})
	r := x.outputRead(c, "")
	items := []*pb.OutputItem{dataItem(1, 1), dataItem(1, 2), dataItem(1, 3)}
	events := []script.Event{dataEvent("1:1"), dataEvent("1:2"), dataEvent("1:3")}
	for i := range items {
		items[i].Step, items[i].Begins, events[i].Step = "a", i < 2, "a"
	}
	events[1].RestartedStep = "a"
	r.send(&pb.ReadOutputResponse{Position: "1:1", Items: items[:1]})
	r.send(&pb.ReadOutputResponse{Position: "1:3", Items: items[1:], RestartedStep: "a"})
	r.end(nil)
	x.wantItems(c, events...)
}
