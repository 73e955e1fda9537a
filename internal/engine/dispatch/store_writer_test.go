package dispatch

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/wire/loop"
)

// pacedWrites is a store that only takes time. It refuses the task "t7".
type pacedWrites struct {
	Store
	perWrite, perChange, perNote time.Duration
	stored                       [][]string // the keys of each write that has succeeded
}

func (s *pacedWrites) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	takes := s.perWrite
	for i := range changes {
		takes += s.perChange + time.Duration(len(changes[i].Notes))*s.perNote
	}
	if !loop.Sleep(ctx, takes) {
		return nil, ctx.Err()
	}
	keys, verdicts := make([]string, len(changes)), make([]task.Verdict, len(changes))
	for i := range changes {
		if keys[i] = changes[i].Key(); keys[i] == "t7" {
			verdicts[i].Code = task.Refused
		}
	}
	if len(keys) > 0 {
		s.stored = append(s.stored, keys)
	}
	return verdicts, nil
}

// changesOfKeys returns changes of n tasks, which take turns among so many keys.
func changesOfKeys(n, keys int) (changes []task.Change) {
	for i := range n {
		r := &task.Record{Task: durableTask(fmt.Sprint("t", i), ""), State: task.Queued}
		r.Key = fmt.Sprint("k", i%keys)
		changes = append(changes, task.Change{Record: r})
	}
	return changes
}

// writeUntilStored repeats a write as the committer does, and returns how often it has failed.
func writeUntilStored(t *testing.T, w *storeWriter, changes []task.Change) (verdicts []task.Verdict, failures int) {
	t.Helper()
	for ; failures < 10; failures++ {
		verdicts, err := w.write(t.Context(), changes)
		if err == nil {
			return verdicts, failures
		}
		if !strings.Contains(err.Error(), "s (--store-limit)") {
			t.Fatalf("the error %q does not name the limit", err)
		}
	}
	t.Fatal("the write never succeeds")
	return nil, 0
}

func writerOn(s Store) *storeWriter {
	return new(newStoreWriter(&Options{Store: s, StoreLimit: 5 * time.Second}))
}

func TestStoreWriter_WriteTimesOut_RepeatsItInPartsThatKeepRelatedChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tasks, keys = 1000, 20
		s, changes := &pacedWrites{perChange: 10 * time.Millisecond}, changesOfKeys(tasks, keys)
		w := writerOn(s)
		verdicts, failures := writeUntilStored(t, w, changes)
		refused := slices.IndexFunc(verdicts, func(v task.Verdict) bool { return v.Code == task.Refused })
		if stored := len(slices.Concat(s.stored...)); failures != 1 || refused != 7 || stored != tasks {
			t.Errorf("%d failures, change %d is refused, and %d were written; want 1, 7 and all", failures, refused, stored)
		}
		for _, part := range s.stored {
			for i := keys; i < tasks; i++ {
				earlier, later := slices.Index(part, changes[i-keys].Key()), slices.Index(part, changes[i].Key())
				if (earlier < 0) != (later < 0) || earlier > later {
					t.Fatalf("change %d is not behind the earlier one of its key, in the same part", i)
				}
			}
		}
		for range 100 {
			if _, failures := writeUntilStored(t, w, changes); failures > 0 {
				t.Fatal("a later write of this size has timed out again")
			}
		}
	})
}

func TestStoreWriter_Outage_DividesNoRelatedChangesAndLeavesWritesWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, related := &pacedWrites{perWrite: time.Hour}, changesOfKeys(1000, 1)
		w := writerOn(s)
		for range 10 {
			if _, err := w.write(t.Context(), related); err == nil {
				t.Fatal("the write has succeeded")
			}
		}
		s.perWrite = time.Millisecond
		writeUntilStored(t, w, related)
		if len(s.stored) != 1 {
			t.Errorf("related changes were written in %d parts", len(s.stored))
		}
		unrelated := changesOfKeys(15_000, 15_000)
		writeUntilStored(t, w, unrelated)
		s.stored = nil
		writeUntilStored(t, w, unrelated)
		if len(s.stored) != 1 {
			t.Errorf("the second large write after the outage has %d parts", len(s.stored))
		}
	})
}

func TestStoreWriter_RelatedChangesNeverFit_WritesTheirTasksInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, changes := &pacedWrites{perChange: 10 * time.Millisecond}, changesOfKeys(1000, 1)
		var want []string
		for i := range changes {
			want = append(want, changes[i].Key())
		}
		output := task.Change{NotesOf: "t999"}
		_, failures := writeUntilStored(t, writerOn(s), append([]task.Change{output}, changes...))
		if last := s.stored[len(s.stored)-1]; failures != 2 || last[0] != output.NotesOf {
			t.Errorf("%d failures, and the last part begins with %s; want 2, and the output of its last task", failures, last[0])
		} else {
			s.stored[len(s.stored)-1] = last[1:]
		}
		if !slices.Equal(slices.Concat(s.stored...), want) {
			t.Error("the tasks were not written in their order")
		}
	})
}

func TestStoreWriter_ChangesOfOneTaskNeverFit_GetMoreTimeUntilTheyAreStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, changes := &pacedWrites{perNote: 3 * time.Millisecond}, changesOfKeys(3, 1)
		changes[1].Notes = make([]task.Note, task.MaxSteps) // 30 s
		w := writerOn(s)
		writeUntilStored(t, w, changes)
		if stored := slices.Compact(slices.Concat(s.stored...)); !slices.Equal(stored, []string{"t0", "t1", "t2"}) {
			t.Errorf("%v were written", stored)
		}

		s.perWrite = time.Hour
		for range 3 {
			began := time.Now()
			_, err := w.write(t.Context(), changes[1:2])
			if took := time.Since(began); err == nil || took > 2*w.limit.span { // the write, and the test of the store
				t.Errorf("in a later outage, the write has returned %v after %v", err, took)
			}
		}
	})
}
