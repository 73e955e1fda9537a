//go:build unix

package compat

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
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

func (b *balancer) repeatMail(id string) error {
	_, err := b.tasks().RetryTask(b.as(operator), &pb.RetryTaskRequest{TaskId: id, RepeatSteps: []string{"mail"}})
	return err
}

// addFailedSteps adds a task that waits to repeat one of its failed steps, if the balancer knows these.
func (f *filler) addFailedSteps() {
	info := must(f.admin().GetServerInfo(f.as(operator), &pb.GetServerInfoRequest{}))(f.t)
	if slices.Contains(info.GetFeatures(), "failed-steps") {
		run := f.addDeclined()
		f.awaitNoWorkers()
		check(f.t, f.repeatMail(run.GetTaskId()))
	}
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

func TestFailedSteps_TaskPassesThroughTheLastReleaseWithout_Stay(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	url, dir := servers.SharedPostgres(t).Database(t), t.TempDir()
	old := released(t, "c1290973").open(t, url, dir, "--node", "old")
	f := &filler{balancer: today(t).open(t, url, dir), report: newReport(), round: "only"}
	run := f.addDeclined()
	id := run.GetTaskId()
	if err := f.repeatMail(id); err == nil || !strings.Contains(err.Error(), "too old for a retry that repeats") {
		t.Fatalf("a repeat: %v", err)
	}
	must(old.tasks().RetryTask(old.as(operator), &pb.RetryTaskRequest{TaskId: id}))(t)
	w := old.register(run.GetFunction())
	w.answer(w.next(), failure("again", false))
	old.await(id, pb.TaskState_TASK_STATE_FAILED)
	w.leave()
	stop(t, old.Process)
	testkit.Eventually(t, "a repeat is accepted", func() bool { return f.repeatMail(id) == nil })
	f.wantStepsToBeRepeated([]*pb.Task{f.get(id)})
}
