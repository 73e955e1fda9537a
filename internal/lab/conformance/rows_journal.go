package conformance

import (
	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/lab/conformance/script"
)

var journalRows = []Row{
	{
		"journal/caught-failure",
		"A failure that the handler catches is stored before the next step begins. A later run gets it again, and the step does not run.",
		may | announced, caughtFailureStays,
	},
	{
		"journal/not-needed",
		"A handler that makes one call at a time stores no record, nor does a failure that it passes on.",
		may | announced, sequenceNeedsNoJournal,
	},
	{
		"journal/forgotten",
		"A failure that ends the handler is forgotten, so a retry runs its step again. One on which the handler has acted stays.",
		may | announced, escapedFailureIsForgotten,
	},
	{
		"journal/unavailable",
		"After JOURNAL_FULL the handler continues.",
		may | announced, handlerContinuesWithoutJournal,
	},
	{
		"journal/other-content",
		"A name whose child has another payload joins that child. If two names have swapped their payloads, the task fails with CHILDREN_REORDERED.",
		may | announced, swappedChildrenFail,
	},
}

func caughtFailureStays(x *scene) {
	s := x.savingWorker()
	nap := script.Action{Do: "sleep", Name: "nap", AfterMs: 1000}
	t := s.run(nil, swallowed(failingStep("a")), stepCall("b", "two"), nap)
	record := s.nextRecord(t)
	s.probe()
	equal(x, "the steps that have begun before the record is stored", x.driver.steps[t.GetTaskId()], []string{"a"})
	s.answer(record, &pb.Saved{})
	saved := &pb.AssignTask{Steps: append(s.store(t).GetSteps(), &pb.Step{Name: "nap", Slept: true})}
	saved.Journal = s.journalAtEnd(t, record)

	t = s.run(saved, swallowed(stepCall("a", "one")), stepCall("b", "changed"), nap)
	s.returned(t, "swallowed,two,-")
	x.wantSteps(t)
}

func sequenceNeedsNoJournal(x *scene) {
	s := x.savingWorker()
	t := s.run(nil, stepCall("a", "one"), stepCall("b", "two"), failingStep("c"))
	for range 2 {
		save := s.store(t)
		x.check(len(save.GetSteps()) == 1 && len(save.GetJournal()) == 0, "want a step without a record, got {%v}", save)
	}
	s.failed(t, declined)
	x.check(len(s.saves)+len(s.result(t).GetJournal()) == 0, "want no record, got %v and {%v}", s.saves, s.result(t))
}

func escapedFailureIsForgotten(x *scene) {
	s := x.savingWorker()
	t := s.run(nil, swallowed(failingStep("a")), failingStep("b"))
	saved := &pb.AssignTask{Journal: s.journalAtEnd(t)}
	s.failed(t, declined)

	t = s.run(saved, swallowed(stepCall("a", "one")), stepCall("b", "two"))
	s.journalAtEnd(t)
	s.returned(t, "swallowed,two")
	x.wantSteps(t, "b")
}

func handlerContinuesWithoutJournal(x *scene) {
	calls := []script.Action{swallowed(failingStep("a")), stepCall("b", "two")}
	s := x.savingWorker()
	t := s.run(nil, calls...)
	s.answer(s.nextRecord(t), &pb.Saved{Error: &pb.Error{Code: int32(codes.FailedPrecondition), Reason: string(reason.JournalFull)}})
	s.store(t)
	s.returned(t, "swallowed,two")
}

func swappedChildrenFail(x *scene) {
	s := x.savingWorker()
	saved := &pb.AssignTask{Inputs: finished("a", "b")}
	saved.Inputs[0].Digest = task.ChildDigest("exam.child", []byte("first"))
	saved.Inputs[1].Digest = task.ChildDigest("exam.child", []byte("second"))
	start := func(name, payload string) script.Action {
		return script.Action{Do: "start", Name: name, Value: payload}
	}

	s.returned(s.run(saved, start("a", "changed"), start("b", "second")), "id-a,id-b")
	s.returned(s.run(saved, start("a", "second"), start("b", "second")), "id-a,id-b") // as with today's date
	f := s.failed(s.run(saved, start("a", "second"), start("b", "first")), reason.ChildrenReordered)
	equal(x, "retry", f.GetRetry(), false)
}

// declined is the reason with which a failingStep fails.
const declined = "DECLINED"

func failingStep(name string) script.Action {
	return script.Action{Do: "step", Name: name, Reason: declined}
}

// nextRecord waits for the next save, which must have a record and nothing else.
func (s *session) nextRecord(t *pb.AssignTask) *pb.Save {
	save := s.save(t)
	alone := len(save.GetSteps())+len(save.GetChildren()) == 0 && save.GetWait() == nil
	s.x.check(len(save.GetJournal()) > 0 && alone, "want a save with only a record, got {%v}", save)
	return save
}

// journalAtEnd stores all saves of t until its result, and returns the run journal that the next assignment has.
// answered are the saves of t that were stored before.
func (s *session) journalAtEnd(t *pb.AssignTask, answered ...*pb.Save) [][]byte {
	for {
		s.until("a save or the result of "+t.GetTaskId(), func() bool { return len(s.saves) > 0 || s.results[t.GetToken()] != nil })
		if len(s.saves) == 0 {
			break
		}
		answered = append(answered, s.store(t))
	}
	records, result := t.GetJournal(), s.result(t)
	for _, save := range answered {
		if len(save.GetJournal()) > 0 {
			records = append(records, save.GetJournal())
		}
	}
	if result.GetReplacesJournal() {
		records = nil
	}
	if len(result.GetJournal()) > 0 {
		records = append(records, result.GetJournal())
	}
	return records
}
