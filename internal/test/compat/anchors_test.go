//go:build unix

package compat

import (
	"slices"
	"testing"

	pb "reparto/gen/reparto/v1"
)

// firstWithAnchors is 0.8.0, the first release that stores task.Anchors, with the tags 95 and 96.
const firstWithAnchors = "e67047cd"

// addRepaired adds a run that was reset to its fallback, and keeps the failure before that, if the balancer can do so.
// No worker has cut its journal yet.
func (f *filler) addRepaired() {
	info := must(f.admin().GetServerInfo(f.as(operator), &pb.GetServerInfoRequest{}))(f.t)
	if !slices.Contains(info.GetFeatures(), "failed-steps") {
		return
	}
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
	f.knows(f.tasks().RepairTask(f.as(operator), &pb.RepairTaskRequest{Retry: retry, KeepFailures: true}))
}

func storesAnchors(t *testing.T, commit string) bool {
	t.Helper()
	all := releases(t)
	return commit == "today" || slices.Index(all, commit) >= slices.Index(all, firstWithAnchors)
}

// wantAnchors continues the tasks of addRepaired. No call reports their anchors, but the assignment asks for a cut and
// has the removed name only if both tags were stored and read.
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
