//go:build unix

package compat

import (
	"slices"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

// save sends the next save of an assignment, which must succeed.
func (s *session) save(a *pb.AssignTask, number uint32, save *pb.Save) *pb.Saved {
	s.t.Helper()
	save.Token, save.Number = a.Token, number
	check(s.t, s.stream.Send(&pb.WorkRequest{Saves: []*pb.Save{save}}))
	var answers []*pb.Saved
	for len(answers) == 0 {
		answers = must(s.stream.Recv())(s.t).GetSaved()
	}
	if refusal := answers[0].GetError(); refusal != nil {
		s.t.Fatalf("save of %s: %v", a.TaskId, refusal)
	}
	return answers[0]
}

func (s *session) suspend(a *pb.AssignTask, number uint32, wait *pb.Suspend) {
	s.t.Helper()
	s.save(a, number, &pb.Save{Wait: wait})
	s.answer(a, &pb.TaskResult{Failure: &pb.Failure{Reason: "CANCELLED", Retry: true}, Suspend: []*pb.Suspend{wait}})
}

// journalRecord is in the journal of a run.
const journalRecord = "a decision"

func savedSteps() []*pb.Step {
	return []*pb.Step{{Name: "größe", Value: content("step", 2000), DurationMs: 7}, {Name: "cursor", Value: []byte("41"), Replace: true}}
}

func (b *balancer) answer(id, result string) {
	b.t.Helper()
	must(b.tasks().AnswerTask(b.as(operator), &pb.AnswerTaskRequest{TaskId: id, Result: []byte(result)}))(b.t)
}

// addRuns adds a manual task, a sleeper, and a run that waits for one of its children.
func (f *filler) addRuns() {
	question := f.detailed("manual")
	question.Manual = true
	f.add(shop, question)

	w := f.register(f.add(shop, f.detailed("sleeper")).Function)
	a := w.next()
	w.suspend(a, 1, &pb.Suspend{SleepName: "rest~retry/1", SleepMs: (60 * year).Milliseconds(), ErrorMessage: "busy"})
	f.await(a.TaskId, scheduled)
	w.leave()

	w = f.register(f.add(shop, f.detailed("run")).Function)
	defer w.leave()
	a = w.next()
	ask := &pb.EnqueueTask{Function: "approve", Manual: true}
	children := w.save(a, 1, &pb.Save{Steps: savedSteps(), Journal: []byte(journalRecord), Children: []*pb.Child{
		{Name: "answered", Task: ask}, {Name: "awaited", Task: ask}, {Name: "left", Task: ask},
		{Name: "detached", Task: &pb.EnqueueTask{Function: "audit"}, Detach: true},
	}}).Children
	w.suspend(a, 2, &pb.Suspend{Children: []string{"answered", "awaited"}})
	f.await(a.TaskId, scheduled)
	f.answer(children[0].TaskId, "first")
	testkit.Eventually(f.t, "one outcome is copied", func() bool { return len(f.get(a.TaskId).Waiting.GetTaskIds()) == 1 })
}

// wantRunsToContinue ends the wait of each run that is suspended for its children.
func (b *balancer) wantRunsToContinue(tasks []*pb.Task) {
	b.t.Helper()
	for _, run := range tasks {
		if len(run.Children) == 0 || len(run.AwaitedSignals) > 0 {
			continue
		}
		child := map[string]string{}
		for _, c := range must(b.tasks().ListTasks(b.as(operator), &pb.ListTasksRequest{Filter: &pb.TaskFilter{Manual: true}}))(b.t).Tasks {
			if c.ParentId == run.TaskId {
				child[c.ChildName] = c.TaskId
			}
		}
		b.answer(child["awaited"], "second")
		w := b.register(run.Function)
		a, results := w.next(), ""
		for _, in := range a.Inputs {
			results += in.Name + "=" + string(in.Result) + " "
		}
		sameSteps := slices.EqualFunc(a.Steps, savedSteps(), func(a, b *pb.Step) bool { return a.Name == b.Name && slices.Equal(a.Value, b.Value) })
		if !sameSteps || results != "answered=first awaited=second left= detached= " {
			b.t.Errorf("%s continues with the children %s and the steps %.600v", a.TaskId, results, a.Steps)
		}
		w.answer(a, &pb.TaskResult{})
		b.await(child["left"], pb.TaskState_TASK_STATE_CANCELLED)
		w.leave()
	}
}

func (b *balancer) wantManualTasksToTakeAnswers(tasks []*pb.EnqueueTask) {
	b.t.Helper()
	for _, task := range tasks {
		if !task.GetManual() {
			continue
		}
		b.answer(task.GetTaskId(), "yes")
		if result := b.await(task.GetTaskId(), succeeded).GetResult(); string(result) != "yes" {
			b.t.Errorf("%s has the result %q", task.GetTaskId(), result)
		}
	}
}
