package sim

import (
	"context"
	"slices"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

// Bounds of one call of the store. They are not derived from the balancer's own.
const (
	mostRows  = 17_000
	mostBytes = 24 << 20
)

var (
	boundedCalls  = newCheck(callsAreBounded, "a write to the shared store is bounded")
	pageIsBounded = newCheck(callsAreBounded, "a page of a listing has its size at most")
)

// boundedStore reports each call that is too large, or that asks for an answer without a bound.
type boundedStore struct {
	*sharedStore
	report func(format string, args ...any)
}

func (s boundedStore) check(call string, rows, bytes int) {
	if rows > mostRows || bytes > mostBytes {
		s.report("one %s has %d rows and %d bytes", call, rows, bytes)
	}
}

// Write also counts the stored payloads of the tasks that end, which PostgreSQL moves.
func (s boundedStore) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	bytes := 0
	for _, c := range changes {
		if bytes += task.NoteBytes(c.Notes); c.Record == nil {
			continue
		}
		if bytes += len(c.Record.Outcome.Result) + c.Record.FailureBytes(); c.New {
			bytes += len(c.Record.Payload)
		} else if c.Record.State.Terminal() {
			if stored, _ := s.Store.Get(ctx, c.Record.ID); stored != nil { // the write meets any error again
				bytes += len(stored.Payload)
			}
		}
	}
	s.check("Write", len(changes), bytes)
	return s.sharedStore.Write(ctx, changes)
}

func (s boundedStore) Notes(ctx context.Context, q task.NoteQuery) (map[string][]task.Note, error) {
	const output = "o"
	if q.Bytes == 0 && q.From < output+"~" && (q.Before == "" || q.Before > output) {
		s.report("one call reads all output of %v", q.TaskIDs)
	}
	found, err := s.sharedStore.Notes(ctx, q)
	bytes := 0
	for _, notes := range found {
		bytes += task.NoteBytes(notes)
	}
	s.check("Notes", len(q.TaskIDs), bytes)
	return found, err
}

func (s boundedStore) ReadCold(ctx context.Context, q *task.ColdQuery) (*task.ColdPages, error) {
	rows := len(q.IDs) + q.ByWake.Limit
	for _, r := range q.Shelves {
		rows += r.Limit
	}
	s.check("ReadCold", rows, 0)
	return s.sharedStore.ReadCold(ctx, q)
}

func (s boundedStore) GetMany(ctx context.Context, ids []string) ([]task.Record, error) {
	s.check("GetMany", len(ids), 0)
	return s.sharedStore.GetMany(ctx, ids)
}

func (s boundedStore) Contents(ctx context.Context, ids []string, maxBytes int) ([]task.Content, error) {
	s.check("Contents", len(ids), maxBytes)
	return s.sharedStore.Contents(ctx, ids, maxBytes)
}

func (s boundedStore) Dependents(ctx context.Context, q task.EdgeQuery) ([]task.Edge, error) {
	s.check("Dependents", len(q.Dependencies)+q.Limit, 0)
	return s.sharedStore.Dependents(ctx, q)
}

func (s boundedStore) Load(ctx context.Context, p task.Page) ([]task.Record, string, error) {
	s.check("Load", p.Limit, 0)
	return s.sharedStore.Load(ctx, p)
}

func (s boundedStore) SampleJournals(ctx context.Context, journals []uint32, each int) (map[uint32][]task.Record, error) {
	s.check("SampleJournals", len(journals)*each, 0)
	return s.sharedStore.SampleJournals(ctx, journals, each)
}

func (s boundedStore) List(ctx context.Context, q task.Query) ([]task.Record, string, error) {
	s.check("List", q.Limit, 0)
	return s.sharedStore.List(ctx, q)
}

// The loads of the seeds are too small to reach the bounds.
func TestStoreCalls_BacklogExpiresAtOnce_AreBounded(t *testing.T) {
	testkit.Long(t)
	for tasks, size := range map[int]int{mostRows + 2000: 0, 32: 1 << 20} {
		play(t, func(s *scene) {
			s.options.Dispatch.Balance.MaxResident = 1
			b := s.balancer(0)
			backlog := slices.Repeat([]client.DurableTask{{Function: plain, Payload: make([]byte, size), TTL: 2 * time.Second}}, tasks)
			enqueued := b.EnqueueAll(s.Context(), backlog)
			for _, e := range enqueued {
				s.check(e.Err)
			}
			b.store.cut.Add(1) // so that the outcomes wait for the same write
			time.Sleep(3 * time.Second)
			b.store.cut.Add(-1)
			testkit.Eventually(s, "the last task has expired", func() bool {
				r, _ := s.store.Get(s.Context(), enqueued[tasks-1].ID) // nil after an error
				return r != nil && r.State == task.Expired
			})
		})
	}
}
