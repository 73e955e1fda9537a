package conformance

import (
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var stepRows = []Row{
	{"steps/reordered", "Saved steps and checkpoints are found by name, in any order. A saved step neither runs nor is sent again.", may | announced, func(x *scene) {
		s := x.savingWorker()
		t := s.run(nil, stepCall("a", "one"), stepCall("b", "two"), script.Action{Do: "checkpoint", Name: "at", Value: "row"})
		saved := &pb.AssignTask{Steps: slices.Concat(s.store(t).GetSteps(), s.store(t).GetSteps(), s.store(t).GetSteps())}
		s.returned(t, "one,two,-")
		x.check(len(saved.Steps) == 3 && !saved.Steps[0].GetReplace() && saved.Steps[2].GetReplace(), "want two steps and one with replace, got {%v}", saved)
		t = s.run(saved, script.Action{Do: "saved", Name: "at"}, stepCall("b", "changed"), stepCall("c", "new"), stepCall("a", "changed"))
		s.store(t)
		s.returned(t, "row,two,new,one")
		x.wantSteps(t, "c")
	}},
	{"steps/repeated-save", "A step returns only when its save is answered. After a cut, the save is sent again with its number.", may | announced, func(x *scene) {
		s := x.savingWorker()
		t := s.run(nil, stepCall("a", "one"), stepCall("b", "two"), stepCall("c", "three"))
		equal(x, "the first number", s.store(t).GetNumber(), 1)
		lost := s.save(t)
		s.probe()
		equal(x, "further saves before the answer", len(s.saves), 0)
		x.cut()
		s = x.registration().acceptSaves()
		again := s.store(t)
		x.check(proto.Equal(again, lost), "the repeat is {%v}; want {%v}", again, lost)
		s.answer(again, &pb.Saved{}) // the first one may be answered too
		third := s.store(t)
		if proto.Equal(third, &pb.Save{Token: t.GetToken(), Number: 3}) { // it asks whether the assignment is still current
			equal(x, "the fourth number", s.store(t).GetNumber(), 4)
		}
		equal(x, "the third number", third.GetNumber(), 3)
		s.returned(t, "one,two,three")
		x.wantSteps(t, "a", "b", "c")
	}},
	{"steps/stale-token", "After STALE_ASSIGNMENT no further step runs, and the handler can't succeed.", may | announced, func(x *scene) {
		s := x.savingWorker()
		t := s.run(nil, swallowed(stepCall("a", "one")), swallowed(stepCall("b", "two")))
		s.answer(s.save(t), &pb.Saved{Error: &pb.Error{Code: int32(codes.Aborted), Reason: string(reason.StaleAssignment)}})
		s.failed(t, reason.Cancelled, reason.StaleAssignment)
		x.wantSteps(t, "a")
	}},
	{"steps/swallowed-suspension", "A handler that catches its suspension runs no further step, and is suspended all the same. A sleep that is over returns at once.", may | announced, func(x *scene) {
		s := x.savingWorker()
		calls := []script.Action{swallowed(script.Action{Do: "sleep", Name: "nap", AfterMs: 60_000}), swallowed(stepCall("a", "one"))}
		t := s.run(nil, calls...)
		s.suspended(t, &pb.Suspend{SleepName: "nap", SleepMs: 60_000})
		x.wantSteps(t)
		t = s.run(&pb.AssignTask{Steps: []*pb.Step{{Name: "nap", Slept: true}}}, calls...)
		s.store(t)
		s.returned(t, "-,one")
	}},
	{"steps/child", "A wait for a child suspends the task. Its next run gets the result without a save, and not among its inputs.", may | announced, func(x *scene) {
		s := x.savingWorker()
		t := s.run(nil, childCalls...)
		children := s.store(t).GetChildren()
		equal(x, "the number of children", len(children), 1)
		c := children[0].GetTask()
		equal(x, "the child's function, payload and id", []string{c.GetFunction(), string(c.GetPayload()) + c.GetText(), c.GetTaskId()}, []string{"exam.child", "in", ""})
		s.suspended(t, &pb.Suspend{Children: []string{"a"}})
		s.returned(s.run(&pb.AssignTask{Inputs: finished("a")}, childCalls...), "id-a,out")
		t = x.task(script.Action{Do: "echo_inputs"})
		t.TakesSaves, t.Inputs = true, finished("", "a")
		s.assign(t)
		s.returned(t, "id-=out")
	}},
	{"steps/early-child", "If the answer to a wait is `ready`, the handler continues. The winner among several children is saved, and stays the winner.", may | announced, func(x *scene) {
		s := x.savingWorker()
		calls := []script.Action{{Do: "start", Name: "a"}, {Do: "start", Name: "b"}, {Do: "wait_any", Name: "first"}, {Do: "result", Name: "b"}}
		t := s.run(nil, calls...)
		s.store(t)
		s.store(t)
		wait := s.save(t)
		x.check(wait.GetWait().GetAny() && len(wait.GetWait().GetChildren()) == 2, "want a wait for any of two children, got {%v}", wait)
		s.answer(wait, &pb.Saved{Ready: true, Inputs: finished("b")})
		saved := &pb.AssignTask{Steps: s.store(t).GetSteps(), Inputs: finished("a", "b")}
		s.returned(t, "id-a,id-b,id-b,out")
		s.returned(s.run(saved, calls...), "id-a,id-b,id-b,out")
	}},
	{"steps/failed-child", "A child's failure that the handler passes on fails the task without a retry, and names its cause.", may | announced, func(x *scene) {
		s := x.savingWorker()
		child := &pb.Input{Name: "a", TaskId: "id-a", State: pb.TaskState_TASK_STATE_CANCELLED, Failure: &pb.Failure{Reason: string(reason.Cancelled), Message: "not needed", Retry: true}}
		f := s.failed(s.run(&pb.AssignTask{Inputs: []*pb.Input{child}}, childCalls...), reason.DependencyFailed)
		x.check(!f.GetRetry() && strings.Contains(f.GetMessage(), "not needed"), "want the child's message and no retry, got {%v}", f)
	}},
	{"steps/name-reused", "A name that is used twice, or for another kind of call, fails the task with STEP_NAME_REUSED.", may | announced, func(x *scene) {
		s := x.savingWorker()
		t := s.run(nil, stepCall("a", "one"), stepCall("a", "two"))
		s.store(t)
		equal(x, "retry", s.failed(t, reason.StepNameReused).GetRetry(), false)
		x.wantSteps(t, "a")
		s.failed(s.run(&pb.AssignTask{Inputs: finished("a")}, stepCall("a", "one")), reason.StepNameReused)
	}},
	{"steps/refused", "A refusal fails the attempt with its reason. It asks for a retry only with `retry_after_ms`.", may | announced, func(x *scene) {
		s := x.savingWorker()
		t := s.run(nil, childCalls...)
		full := &pb.Error{Code: int32(codes.ResourceExhausted), Reason: string(reason.QueueFull), RetryAfterMs: 250}
		s.answer(s.save(t), &pb.Saved{Children: []*pb.Enqueued{{Error: full}}})
		equal(x, "retry", s.failed(t, reason.QueueFull).GetRetry(), true)
		t = s.run(nil, stepCall("a", "one"))
		s.answer(s.save(t), &pb.Saved{Error: &pb.Error{Code: int32(codes.FailedPrecondition), Reason: string(reason.TooManySteps)}})
		equal(x, "retry", s.failed(t, reason.TooManySteps).GetRetry(), false)
	}},
	{"steps/not-taken", "Without `takes_saves`, a step does not run. It fails with NOT_DURABLE.", may | announced, func(x *scene) {
		action := script.Action{Do: "run", Calls: []script.Action{stepCall("a", "one")}}
		s := x.savingWorker()
		t := s.do(action)
		s.failed(t, reason.NotDurable)
		x.wantSteps(t)
	}},
}

var childCalls = []script.Action{{Do: "start", Name: "a", Value: "in"}, {Do: "result", Name: "a"}}

func stepCall(name, value string) script.Action {
	return script.Action{Do: "step", Name: name, Value: value}
}

func swallowed(call script.Action) script.Action {
	call.Swallow = true
	return call
}

// finished returns children that have succeeded.
func finished(names ...string) (children []*pb.Input) {
	for _, name := range names {
		children = append(children, &pb.Input{Name: name, TaskId: "id-" + name, State: pb.TaskState_TASK_STATE_SUCCEEDED, Result: []byte("out")})
	}
	return children
}

func (x *scene) savingWorker() *session {
	x.start(script.Worker{})
	return x.registration().acceptSaves()
}

func (s *session) acceptSaves() *session {
	equal(s.x, "register.saves", s.register.GetSaves(), true)
	return s.accept()
}

// run assigns a new task that makes these calls, with the steps, inputs and run journal of saved.
func (s *session) run(saved *pb.AssignTask, calls ...script.Action) *pb.AssignTask {
	t := s.x.task(script.Action{Do: "run", Calls: calls})
	t.TakesSaves, t.Steps, t.Inputs = true, saved.GetSteps(), saved.GetInputs()
	t.Journal = saved.GetJournal()
	s.assign(t)
	return t
}

// save waits for the next save, which must be one of t.
func (s *session) save(t *pb.AssignTask) *pb.Save {
	s.until("a save of "+t.GetTaskId(), func() bool { return len(s.saves) > 0 || s.results[t.GetToken()] != nil })
	s.x.check(s.results[t.GetToken()] == nil, "want a save, got the result {%v}", s.results[t.GetToken()])
	save := next(s.x, "a save", &s.saves)
	equal(s.x, "the save's token", save.GetToken(), t.GetToken())
	return save
}

func (s *session) answer(save *pb.Save, a *pb.Saved) {
	a.Token, a.Number = save.GetToken(), save.GetNumber()
	s.send(&pb.WorkResponse{Saved: []*pb.Saved{a}})
}

// store accepts the next save. Its wait, if any, is not over.
func (s *session) store(t *pb.AssignTask) *pb.Save {
	save, a := s.save(t), &pb.Saved{}
	for _, c := range save.GetChildren() {
		a.Children = append(a.Children, &pb.Enqueued{TaskId: "id-" + c.GetName(), State: pb.TaskState_TASK_STATE_QUEUED})
	}
	s.answer(save, a)
	return save
}

// suspended expects a wait, first as a save and then in the result.
func (s *session) suspended(t *pb.AssignTask, want *pb.Suspend) {
	save := s.store(t)
	s.x.check(proto.Equal(save.GetWait(), want), "want a save with the wait {%v}, got {%v}", want, save)
	f, r := s.failed(t, reason.Cancelled), s.result(t)
	s.x.check(f.GetRetry() && len(r.GetSuspend()) == 1 && proto.Equal(r.GetSuspend()[0], want), "want retry and the wait {%v}, got {%v}", want, r)
}

// returned expects a result, and no further save before it.
func (s *session) returned(t *pb.AssignTask, want string) {
	s.until("the result of "+t.GetTaskId(), func() bool { return len(s.saves) > 0 || s.results[t.GetToken()] != nil })
	s.x.check(len(s.saves) == 0, "want the result, got the saves %v", s.saves)
	r := s.result(t)
	s.x.check(r.GetFailure() == nil && string(r.GetResult()) == want, "want the result %q, got {%v}", want, r)
}

// wantSteps waits for the handler's end, and checks which functions of steps it has called.
func (x *scene) wantSteps(t *pb.AssignTask, names ...string) {
	x.ended(t)
	equal(x, "the steps that ran", x.driver.steps[t.GetTaskId()], names)
}
