package marks

import (
	"testing"
	"time"

	"reparto/internal/core/task"
)

var start = time.Unix(1_000_000, 0)

func stored(id string, seq uint64, journal uint32) *task.Record {
	t := task.Task{ID: id, Function: "f", Key: "k", Durable: &task.Durable{}}
	return &task.Record{Task: t, Seq: seq, Enqueued: start.Add(time.Duration(seq) * time.Second), Journal: task.Journal{ID: journal}}
}

// The steps are those of a start and its write. A lookup may begin before any of them.
func TestOvertaker_LookupBeginsAtAnyTime_FindsTheNewerTask(t *testing.T) {
	older, newer, newest := stored("older", 1, 7), stored("newer", 2, 7), stored("newest", 3, 7)
	for lookupAt := range 5 {
		var q Queue
		var taken []task.Change
		var store []task.Setting
		q.Enable(3)
		q.SetJournals([]uint32{3, 7}, false)
		steps := []func(){
			func() { q.Overtake(&newer.Task, newer.Enqueued, newer.Seq) },
			func() { taken = q.Take(taken) },
			func() { taken = q.Take(taken) }, // the write has failed
			func() {
				for _, c := range taken {
					store = append(store, *c.Setting)
				}
				q.Written()
			},
			func() {},
		}
		var l *Lookup
		for i, step := range steps {
			if i == lookupAt {
				l = q.LookUp([]*task.Record{older, newest})
				l.Found(store)
			}
			step()
		}
		if q.Overtaker(older) != "newer" || q.Overtaker(newest) != "" {
			t.Errorf("from step %d: %q overtakes the older task, and %q the newest", lookupAt, q.Overtaker(older), q.Overtaker(newest))
		}
		if by := q.Overtaker(stored("elsewhere", 1, 8)); by != "" {
			t.Errorf("from step %d: %q overtakes a task of another balancer", lookupAt, by)
		}
		l.End()
		if len(q.lookups)+len(q.recent)+len(q.writing)+q.Unwritten() > 0 {
			t.Errorf("from step %d: %+v is left", lookupAt, q)
		}
	}
}

func TestTake_MarkChangesTwice_ReturnsTheLastChange(t *testing.T) {
	var q Queue
	mark := (&task.Orphan{TaskID: "t"}).Mark()
	q.Set(mark)
	if q.Changed() {
		t.Error("a queue that is not enabled keeps a mark")
	}
	q.Enable(0)
	q.Set(mark)
	q.Unset(mark)
	if changes := q.Take(nil); len(changes) != 1 || !changes[0].Unset || q.Changed() || q.Unwritten() != 1 {
		t.Errorf("got %+v, with %d unwritten", changes, q.Unwritten())
	}
}
