//go:build unix

package compat

import (
	"slices"

	pb "reparto/gen/reparto/v1"
)

// dormantWithoutOverlap lists the releases whose fixtures lack the flag that says that a workflow has run steps in
// parallel (task.Run.StepsOverlapped, stored under field tag 97).
var dormantWithoutOverlap = []string{"8697c137", "f9339062", "9c8046e6", "e67047cd"}

// firstWithOverlap is the commit of 0.9.0, the first release that stores task.Run.StepsOverlapped.
const firstWithOverlap = "0fc7295b"

// addOverlapped adds to the fixture a failed workflow run whose worker has reported that it ran steps in parallel.
func (f *filler) addOverlapped() {
	run := f.add(shop, f.plain("overlapped"))
	w := f.register(run.GetFunction())
	result := failure("give up", false)
	result.StepsOverlapped = true
	w.answer(w.next(), result)
	f.await(run.GetTaskId(), failed)
	w.leave()
}

// wantOverlap checks that the store has preserved the flag that says that a workflow has run steps in parallel. It
// reads the flag indirectly, through a dry run of a retry, which predicts the steps that would run again. Parallel
// steps make that prediction uncertain, so the balancer marks it as incomplete. For this task, only the flag can cause
// that mark.
func (b *balancer) wantOverlap(commit, id string) {
	b.t.Helper()
	if slices.Contains(dormantWithoutOverlap, commit) {
		return
	}
	dryRun := &pb.RepairTaskRequest{Retry: &pb.RetryTaskRequest{TaskId: id, FromName: "print"}, DryRun: true}
	plan := must(b.tasks().RepairTask(b.as(operator), dryRun))(b.t).GetRetry().GetPlan()
	if !plan.GetIncomplete() {
		b.t.Errorf("%s has the plan %v", id, plan)
	}
}
