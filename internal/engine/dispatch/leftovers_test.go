package dispatch

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

// lateLookups delays the answers of GetMany while it has a gate.
type lateLookups struct {
	*storetest.Faulty
	gate chan struct{}
}

func (s *lateLookups) GetMany(ctx context.Context, ids []string) ([]task.Record, error) {
	found, err := s.Faulty.GetMany(ctx, ids)
	if s.gate != nil {
		<-s.gate
	}
	return found, err
}

func TestStrictOrder_ColdTaskIsTakenBack_RunsOnlyIfRepeated(t *testing.T) {
	for name, c := range map[string]struct{ recalled, repeated, readsSlowly bool }{
		"left alone": {}, "recalled": {recalled: true}, "repeated": {repeated: true}, "repeated slowly": {repeated: true, readsSlowly: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const backlog = 5 * testWindow
				m := memory.New()
				s := &lateLookups{Faulty: storetest.NewFaulty(m)}
				o := Options{Store: s, Cold: m}
				o.Balance.Window = testWindow
				d, next := openOrdered(t, o), backlogTask("next", "next")
				next.OwnID, next.Fingerprint = true, next.Content()
				enqueueBacklog(t, d, backlog, nil)
				refuseTasks(s.Faulty, func(r *task.Record) bool { return r.ID == "refused" })

				var calls sync.WaitGroup
				writes, reads := s.Gate(), make(chan struct{})
				calls.Go(func() { tryGraph(t, d, backlogTask("refused", ""), next) })
				writes <- struct{}{}
				synctest.Wait()
				storedAs(t, m, "next", task.Scheduled) // its deletion waits
				if c.readsSlowly {
					s.gate = reads
				}
				if c.recalled {
					calls.Go(func() { d.Recall(t.Context(), "next") })
				}
				tasks := backlog
				if c.repeated {
					tasks++
					calls.Go(func() { enqueueGraph(t, d, next) })
				}
				for _, gate := range []chan struct{}{writes, reads} {
					synctest.Wait()
					close(gate)
				}
				calls.Wait()

				if r, _ := m.Get(t.Context(), "next"); (r != nil) != c.repeated {
					t.Fatalf("the task is stored: %t", r != nil)
				}
				if ids := drainBacklog(t, d, tasks); slices.Contains(ids, "next") != c.repeated {
					t.Errorf("these tasks have run: %v", ids)
				}
			})
		})
	}
}
