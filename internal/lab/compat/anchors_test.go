//go:build unix

package compat

import (
	"slices"

	pb "reparto/gen/reparto/v1"
)

// firstWithAnchors is the commit of 0.8.0, the first release that stores task.Anchors (field tags 95 and 96).
//
// Anchors let a recorded step failure survive a retry of a workflow. Say the step "bank" fails, and the step "fallback"
// runs next. The name "fallback" is then the anchor of that failure. After a retry, the balancer sends the worker the
// names of the saved steps, and the worker keeps the failure only if its anchor is among them. If the retry discards
// the step "fallback", the balancer stores that name in task.Anchors, so that it can still send it.
const firstWithAnchors = "e67047cd"

// addRepaired adds a workflow run to the fixture, in the state just after a manual retry, before any worker has resumed
// it. The step "bank" has failed, the step "fallback" has succeeded, and the retry repeats "fallback" but keeps the
// failure of "bank".
func (f *filler) addRepaired() {
	run := f.add(shop, f.plain("repaired"))
	w := f.register(run.GetFunction())
	a := w.next()
	w.save(a, 1, &pb.Save{Journal: []byte(journalRecord), FailedSteps: []*pb.StepFailure{{Name: "bank"}}})
	w.save(a, 2, &pb.Save{Steps: []*pb.Step{{Name: "fallback", Value: []byte("paid")}}})
	w.answer(a, failure("give up", false))
	f.await(run.GetTaskId(), failed)
	w.leave()
	f.awaitNoWorkers()
	retry := &pb.RetryTaskRequest{TaskId: run.GetTaskId(), FromName: "fallback"}
	must(f.tasks().RepairTask(f.as(operator), &pb.RepairTaskRequest{Retry: retry}))(f.t)
}

// wantAnchors checks that the store has preserved the field task.Anchors of the given workflow runs. addRepaired has
// retried each run from the step "fallback". That retry has discarded the step, and has kept only its name in the
// field.
//
// No API call shows the field, so wantAnchors connects as a worker. The assignment of each run must list the step
// "fallback", and the flag JournalOutdated, which tells the worker that steps were discarded.
func (b *balancer) wantAnchors(ids ...string) {
	b.t.Helper()
	for _, id := range ids {
		run := b.get(id)
		failures := run.GetFailedSteps()
		if len(failures) != 1 || !failures[0].GetKept() {
			b.t.Errorf("%s has the failed steps %v", id, failures)
		}
		w := b.register(run.GetFunction())
		a := w.next()
		hasAnchor := slices.ContainsFunc(a.GetSteps(), func(s *pb.Step) bool {
			return s.GetName() == "fallback" && len(s.GetValue()) == 0
		})
		if !a.GetJournalOutdated() || !hasAnchor {
			b.t.Errorf("%s continues with %v; want a cut with the anchor fallback", id, a)
		}
		w.leave()
	}
}
