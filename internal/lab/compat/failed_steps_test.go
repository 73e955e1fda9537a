//go:build unix

package compat

import (
	"bytes"
	"slices"
	"strings"

	pb "reparto/gen/reparto/v1"
)

// addDeclined adds a task that has caught two failures, has saved its key seed, and has failed.
func (f *filler) addDeclined() *pb.EnqueueTask {
	run := f.add(shop, f.plain("declined"))
	w := f.register(run.GetFunction())
	defer w.leave()
	a := w.next()
	w.save(a, 1, &pb.Save{
		Journal: []byte("record"), Steps: []*pb.Step{{Name: "seed", Value: a.GetKeySeed()}},
		FailedSteps: []*pb.StepFailure{
			{Name: "charge", ErrorType: "Declined", Message: "größe", Tries: 3}, {Name: "mail"},
		},
	})
	w.answer(a, failure("give up", false))
	f.await(run.GetTaskId(), pb.TaskState_TASK_STATE_FAILED)
	return run
}

// addFailedSteps adds a task that waits to repeat one of its failed steps.
func (f *filler) addFailedSteps() {
	run := f.addDeclined()
	f.awaitNoWorkers()
	repeat := &pb.RetryTaskRequest{TaskId: run.GetTaskId(), RepeatSteps: []string{"mail"}}
	must(f.tasks().RetryTask(f.as(operator), repeat))(f.t)
}

// wantStepsToBeRepeated continues each task of addFailedSteps.
func (b *balancer) wantStepsToBeRepeated(tasks []*pb.Task) {
	b.t.Helper()
	for _, run := range tasks {
		if !strings.HasSuffix(run.GetTaskId(), ".declined") {
			continue
		}
		if all := b.get(run.GetTaskId()).GetFailedSteps(); len(all) != 2 || !all[0].GetKept() || all[1].GetKept() {
			b.t.Errorf("%s has the failed steps %v", run.GetTaskId(), all)
		}
		w := b.register(run.GetFunction())
		a := w.next()
		sameSeed := len(a.GetKeySeed()) > 0 && bytes.Equal(a.GetKeySeed(), a.GetSteps()[0].GetValue())
		if !sameSeed || !slices.Equal(a.GetRepeatSteps(), []string{"mail"}) {
			b.t.Errorf("%s continues with %v", run.GetTaskId(), a)
		}
		w.leave()
	}
}
