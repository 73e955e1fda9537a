//go:build unix

package compat

import (
	"bytes"
	"crypto/sha256"
	"maps"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
)

// verify opens the fixture of a commit with today's balancer, and compares it with its report.
func verify(t *testing.T, commit string, k kind, dir string) {
	t.Helper()
	r, location := loadReport(t, dir), k.restore(t, dir)
	b := today(t).open(t, location, dir)
	b.wantContents(r.contents)
	b.wantRepeatsToJoin(r)
	b.Kill()
	if t.Failed() {
		return
	}
	// These commits did not store the principal of an attempt. With --auth, no worker may claim
	// such an attempt, and its task runs again.
	var flags []string
	if commit == "aea7660" || commit == "fa985bac" {
		flags = []string{"--auth", ""}
	}
	b = today(t).open(t, location, dir, flags...) // it reads what the upgrade has written
	b.wantContents(r.contents)
	b.wantDependents(r.requests[shop].Tasks)
	b.wantBlobs(r.tasks.Tasks)
	b.wantOutput(r.tasks.Tasks)
	b.wantRunningTaskToFinish(r)
	b.wantQueuedTaskToRun(r.request("early.queued"))
	b.wantQueuedTaskToRun(r.request("late.queued"))
	b.wantBacklogToRunInOrder(r)
	b.wantRunsToContinue(r.tasks.Tasks)
	b.wantLaterLives(r.tasks.Tasks)
	b.wantSignalsToWake(r.tasks.Tasks)
	b.wantStepsToBeRepeated(r.tasks.Tasks)
	if isAtLeast(t, commit, firstWithAnchors) {
		b.wantAnchors("early.repaired", "late.repaired")
	}
	if isAtLeast(t, commit, firstWithOverlap) {
		b.wantOverlap(commit, "early.overlapped")
		b.wantOverlap(commit, "late.overlapped")
	}
	b.wantManualTasksToTakeAnswers(r.requests[shop].Tasks)
	b.wantDuplicatesToBeDropped(r.tasks.Tasks)
}

func (b *balancer) wantBacklogToRunInOrder(r *report) {
	b.t.Helper()
	w := b.register("backlog")
	defer w.leave()
	for _, task := range r.requests[shop].Tasks {
		if task.Function != "backlog" || task.Delay != nil {
			continue
		}
		a := w.next()
		if a.TaskId != task.TaskId || !slices.Equal(a.Payload, task.Payload) {
			b.t.Fatalf("%s runs with %q; want %s with %q", a.TaskId, a.Payload, task.TaskId, task.Payload)
		}
		w.answer(a, &pb.TaskResult{})
	}
}

func (r *report) request(id string) *pb.EnqueueTask {
	all := r.requests[shop].Tasks
	return all[slices.IndexFunc(all, func(task *pb.EnqueueTask) bool { return task.TaskId == id })]
}

func (b *balancer) wantContents(want contents) {
	b.t.Helper()
	got, known := b.contents(), want.fields()
	tasks := proto.CloneOf(want.tasks).Tasks
	for _, task := range tasks {
		if i := slices.IndexFunc(got.tasks.Tasks, func(g *pb.Task) bool { return g.TaskId == task.TaskId }); i >= 0 {
			allowChanges(task, got.tasks.Tasks[i])
		}
	}
	compare(b.t, got.tasks.Tasks, tasks, (*pb.Task).GetTaskId, known)
	compare(b.t, got.schedules.Schedules, want.schedules.Schedules, (*pb.Schedule).GetScheduleId, known)
	compare(b.t, got.functions.Functions, want.functions.Functions, (*pb.Function).GetName, known)
}

// allowChanges copies into want what may rightly differ from the report.
func allowChanges(want, got *pb.Task) {
	switch {
	case want.State == scheduled && got.State == queued && want.RunAt.AsTime().Before(time.Now()):
		want.State, want.RunAt = queued, nil // a backoff is at most a day
	case want.State == expired && got.Failure.GetMessage() != "":
		want.Failure.Message = got.Failure.Message // it is not stored: each version has its own words
	}
}

// wantRepeatsToJoin enqueues each task again. That must be no conflict, unless the principal
// or the content is another.
func (b *balancer) wantRepeatsToJoin(r *report) {
	b.t.Helper()
	for owner, requests := range r.requests {
		for _, task := range requests.Tasks {
			stored := b.get(task.TaskId)
			if stored.Owner != owner {
				b.t.Errorf("task %s belongs to %q, want %q", task.TaskId, stored.Owner, owner)
			}
			again := proto.CloneOf(task)
			if task.PayloadRef != "" { // an upload is valid for hours
				payload := b.download(&pb.PrepareDownloadRequest{TaskId: task.TaskId, Payload: true})
				again.PayloadRef = b.upload(owner, &pb.PrepareUploadRequest{Function: task.Function, TaskId: task.TaskId}, payload)
			}
			if answer := b.enqueue(owner, again); answer.Error != nil || !answer.Existed {
				b.t.Errorf("the repeat of %s, of function %s, does not join it: %v", task.TaskId, task.Function, answer)
			}
			if task.PayloadRef != "" || task.After != nil { // the variants below would be refused for other reasons
				continue
			}
			changed := proto.CloneOf(task)
			changed.OptionalText, changed.Payload = nil, append(changed.Payload, '!')
			for _, answer := range []*pb.Enqueued{b.enqueue(operator, task), b.enqueue(owner, changed)} {
				if answer.Error.GetReason() != "TASK_ID_CONFLICT" {
					b.t.Errorf("another task with the ID %s is no conflict: %v", task.TaskId, answer)
				}
			}
		}
	}
}

// wantOutput reads the output of the tasks that have some, which their progress shows.
func (b *balancer) wantOutput(tasks []*pb.Task) {
	b.t.Helper()
	for _, task := range tasks {
		if task.Progress == nil {
			continue
		}
		var got []*pb.OutputItem
		stream := must(b.tasks().ReadOutput(b.as(operator), &pb.ReadOutputRequest{TaskId: task.TaskId}))(b.t)
		for m, err := stream.Recv(); err == nil; m, err = stream.Recv() {
			got = append(got, m.Items...)
		}
		if !proto.Equal(&pb.Output{Items: got}, &pb.Output{Items: storedOutput()}) {
			b.t.Errorf("task %s has the output %.600v", task.TaskId, got)
		}
	}
}

func (b *balancer) wantBlobs(tasks []*pb.Task) {
	b.t.Helper()
	must(b.payloads().CollectBlobs(b.as(operator), &pb.CollectBlobsRequest{}))(b.t) // it must spare them
	for _, task := range tasks {
		for payload, blob := range map[bool]*pb.Blob{true: task.PayloadBlob, false: task.ResultBlob} {
			if blob == nil {
				continue
			}
			if sum := sha256.Sum256(b.download(&pb.PrepareDownloadRequest{TaskId: task.TaskId, Payload: payload})); !bytes.Equal(sum[:], blob.Sha256) {
				b.t.Errorf("a blob of task %s has the sum %x, want %x", task.TaskId, sum, blob.Sha256)
			}
		}
	}
}

// wantRunningTaskToFinish lets the worker return with its result. That shows the stored
// fields that no call reports: the token and the retention.
func (b *balancer) wantRunningTaskToFinish(r *report) {
	b.t.Helper()
	a, request := r.running, r.request(r.running.TaskId)
	w := b.register(a.Function, &pb.RunningTask{TaskId: a.TaskId, Attempt: a.Attempt, Token: a.Token})
	w.answer(a, &pb.TaskResult{Result: []byte("done")})
	task := b.await(a.TaskId, succeeded)
	if string(task.Result) != "done" || len(task.Attempts) != 1 || task.LostAttempts != 0 {
		b.t.Errorf("the running task has the result %q after the attempts %v", task.Result, task.Attempts)
	}
	if kept := task.ForgetTime.AsTime().Sub(task.FinishTime.AsTime()); kept != request.Retention.AsDuration() {
		b.t.Errorf("the running task is kept for %v, want %v", kept, request.Retention.AsDuration())
	}
	if want := request.OnFinish; want != nil {
		if callback := b.get(task.CallbackTaskId); callback.Function != want.Function || callback.Metadata["about"] != want.Metadata["about"] {
			b.t.Errorf("the callback is %v, want %v", callback, want)
		}
	}
}

// wantQueuedTaskToRun fails one attempt. That shows the time limit of an attempt, and the backoff.
func (b *balancer) wantQueuedTaskToRun(request *pb.EnqueueTask) {
	b.t.Helper()
	near := func(got, want time.Duration) bool { return (got - want).Abs() <= want/50 }
	w := b.register(request.Function)
	a := w.next()
	if a.TaskId != request.TaskId || !bytes.Equal(a.Payload, request.Payload) || !maps.Equal(a.Metadata, request.Metadata) {
		b.t.Errorf("the worker gets %.600v, want %.600v", a, request)
	}
	if limit := time.Duration(a.AttemptRemainingMs) * time.Millisecond; !near(limit, request.AttemptTimeout.AsDuration()) {
		b.t.Errorf("an attempt of %s may take %v, want %v", a.TaskId, limit, request.AttemptTimeout.AsDuration())
	}
	w.answer(a, failure("once more", true))
	task := b.await(a.TaskId, scheduled)
	if wait := task.RunAt.AsTime().Sub(task.Attempts[0].EndTime.AsTime()); !near(wait, request.Backoff.Initial.AsDuration()) {
		b.t.Errorf("%s waits for %v, want %v", a.TaskId, wait, request.Backoff.Initial.AsDuration())
	}
}
