package cluster

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/mail"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

// reminder returns a stored task that is due in a week.
func reminder(id string) *task.Record {
	due := time.Now().Add(7 * 24 * time.Hour)
	r := &task.Record{Task: durable(id), Seq: 1, Enqueued: time.Now(), State: task.Scheduled, Due: due}
	r.Durable.RunAt, r.Deadline = due, due.Add(time.Hour)
	return r
}

func reminders(prefix string, n int) (all []*task.Record) {
	for i := range n {
		all = append(all, reminder(fmt.Sprint(prefix, i)))
	}
	return all
}

func inState(r *task.Record, state task.State) *task.Record {
	r.State, r.Due, r.Durable.RunAt = state, time.Now(), time.Time{}
	if state == task.Running {
		r.Attempts = []task.Attempt{{Number: 1, Token: 7, WorkerID: "w", Started: time.Now()}}
	}
	return r
}

// leaveJournal stores the tasks in a new journal, as a balancer that has stopped since.
func leaveJournal(t *testing.T, s *memory.Store, tasks ...*task.Record) (journal uint32) {
	t.Helper()
	stopped := s.Share()
	var changes []task.Change
	for _, r := range tasks {
		changes = append(changes, storetest.New(r))
	}
	storetest.Write(t, stopped, changes...)
	if err := stopped.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	return journalOf(t, s, tasks[0].ID)
}

func journalOf(t *testing.T, s *memory.Store, id string) uint32 {
	t.Helper()
	r, err := s.Get(t.Context(), id)
	if err != nil || r == nil {
		t.Fatalf("get %s: %v", id, err)
	}
	return r.Journal.ID
}

// stopAndMerge does what a server does at its stop, except for the release.
func (b *balancer) stopAndMerge(t *testing.T) {
	b.end()
	b.c.MergeJournals(t.Context())
}

func TestMergeJournals_AdoptedJournals_MoveOnlyIfAllTheirTasksMay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		ofFunction := func(name string) *task.Record {
			r := reminder(name)
			r.Function = name
			return r
		}
		home := leaveJournal(t, s, reminder("home"))
		oldest := leaveJournal(t, s, reminder("oldest"))
		stays := map[string]uint32{
			"home":   home,
			"orphan": leaveJournal(t, s, reminder("orphan")),
			"marked": leaveJournal(t, s, ofFunction("marked")),
			"latest": leaveJournal(t, s, ofFunction("latest")),
			"lined":  leaveJournal(t, s, ofFunction("lined")),
			"beside": leaveJournal(t, s, reminder("beside"), inState(reminder("running"), task.Running)),
			"many0":  leaveJournal(t, s, append(reminders("many", 2*sampleSize), inState(reminder("z"), task.Running))...),
		}
		leaveJournal(t, s, reminder("delayed"), inState(reminder("queued"), task.Queued))
		leaveJournal(t, s, reminders("large", 3*sampleSize)...)
		b := startBalancer(t, s, Options{})
		b.enqueue(t, "own")
		stays["own"] = journalOf(t, s, "own")
		for name, l := range map[string]task.FunctionLimits{
			"latest": {OnLimit: task.KeepLatest, KeyMaxRunning: 1}, "lined": {KeyOrder: task.StrictOrder},
		} {
			if err := b.Dispatcher.SetFunctionLimits(t.Context(), name, l); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		b.end()
		storetest.Write(t, s,
			task.Change{Swap: &task.Swap{Kind: task.Home, Name: "g", To: task.HomeBody(home)}},
			task.Change{Setting: (&task.Orphan{TaskID: "gone", Journal: stays["orphan"]}).Mark()},
			task.Change{Setting: task.OvertakingMark(&task.Task{Function: "marked"}, stays["marked"], time.Now(), 1)})

		b.stopAndMerge(t)

		for id, want := range stays {
			if got := journalOf(t, s, id); got != want {
				t.Errorf("%s has moved from journal %d to %d", id, want, got)
			}
		}
		for _, id := range []string{"oldest", "delayed", "queued", "large0", "large9"} {
			if got := journalOf(t, s, id); got != oldest {
				t.Errorf("%s is in journal %d, want %d", id, got, oldest)
			}
		}
	})
}

func TestMergeJournals_TooManyTasks_TheNewestJournalsThatFitMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		oldest := leaveJournal(t, s, reminder("oldest"))
		leaveJournal(t, s, reminder("fills"))
		tooLarge := leaveJournal(t, s, reminders("two", 2)...)
		leaveJournal(t, s, reminders("most", MaxMovedTasks-1)...)
		b := startBalancer(t, s, Options{})
		time.Sleep(time.Second)

		b.stopAndMerge(t)

		for id, want := range map[string]uint32{"most0": oldest, "two0": tooLarge, "fills": oldest} {
			if got := journalOf(t, s, id); got != want {
				t.Errorf("%s is in journal %d, want %d", id, got, want)
			}
		}
	})
}

func TestMergeJournals_SlowStore_EachStopMovesAPartInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, large := memory.New(), reminders("large", 3000)
		storetest.Write(t, s, storetest.New(reminder("oldest")))
		oldest := journalOf(t, s, "oldest")
		if err := s.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		leaveJournal(t, s, reminder("small"))
		leaveJournal(t, s, large...)
		for moved := 0; moved < len(large); {
			b := startBalancer(t, s.Share(), Options{})
			b.store.perMovedTask.Store(int64(2 * time.Millisecond))
			time.Sleep(time.Second)
			began := time.Now()

			b.stopAndMerge(t)

			if took := time.Since(began); took > mergeLimit {
				t.Errorf("the stop has taken %v", took)
			}
			if err := b.c.Release(t.Context()); err != nil {
				t.Fatal(err)
			}
			before := moved
			moved = 0
			for _, r := range large {
				if journalOf(t, s, r.ID) == oldest {
					moved++
				}
			}
			if moved == before || journalOf(t, s, "small") != oldest {
				t.Fatalf("%d tasks had moved, and now %d; the small journal must be the first", before, moved)
			}
		}
	})
}

func TestMergeJournals_BesideAnotherBalancer_Merges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		oldest := leaveJournal(t, s, reminder("oldest"))
		leaveJournal(t, s, reminder("newer"))
		b := startBalancer(t, s, Options{})
		startBalancer(t, s.Share(), Options{})
		time.Sleep(5 * time.Second)

		b.stopAndMerge(t)

		if journalOf(t, s, "newer") != oldest {
			t.Error("the journals were not merged")
		}
	})
}

// mergedPair returns a task as it was read before a merge has moved it, and the journal that has it now.
func mergedPair(t *testing.T, s *memory.Store, r *task.Record) (before *task.Record, now uint32) {
	t.Helper()
	now = leaveJournal(t, s, reminder("oldest"))
	r.Journal.ID = leaveJournal(t, s, r)
	b := startBalancer(t, s, Options{})
	time.Sleep(time.Second)
	b.stopAndMerge(t)
	if err := b.c.Release(t.Context()); err != nil || journalOf(t, s, r.ID) != now {
		t.Fatalf("the task has not moved; error %v", err)
	}
	return r, now
}

func wantState(t *testing.T, s *memory.Store, id string, want task.State) {
	t.Helper()
	if r, err := s.Get(t.Context(), id); err != nil || r.State != want {
		t.Errorf("%s is %v, want %v; error %v", id, r.State, want, err)
	}
}

func TestCancel_JournalIsMergedAndDroppedAfterTheRead_ReachesTheTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		stale, _ := mergedPair(t, s, reminder("moved"))
		b := startBalancer(t, s.Share(), Options{})
		time.Sleep(time.Minute)
		if held, _ := b.c.journalState(stale.Journal.ID); held {
			t.Fatal("the emptied journal still counts as held")
		}

		if err := b.c.sendCancel(t.Context(), stale); err != nil {
			t.Fatal(err)
		}

		time.Sleep(time.Second)
		wantState(t, s, "moved", task.Cancelled)
	})
}

func TestCancel_ArrivesAtTheEmptiedJournalBeforeTheOtherIsLoaded_ReachesTheTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		stale, now := mergedPair(t, s, reminder("moved"))
		cancel := task.Message{Journal: stale.Journal.ID, Kind: mail.CancelTask, Body: []byte(`{"ID":"moved"}`)}
		if err := s.Send(t.Context(), []task.Message{cancel}); err != nil {
			t.Fatal(err)
		}
		b := startBalancer(t, s.Share(), Options{}, func(c *Cluster) { c.store.(*sharedStore).unloadableJournal.Store(now) })
		time.Sleep(5 * time.Second)
		b.store.unloadableJournal.Store(0)

		time.Sleep(5 * time.Second)
		wantState(t, s, "moved", task.Cancelled)
	})
}

func TestDeliverResults_JournalIsMergedAndDroppedAfterTheRead_ResultReachesTheTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		lost := inState(inState(reminder("moved"), task.Running), task.Queued)
		lost.Attempts[0].Ended, lost.Attempts[0].Failure = time.Now(), &task.Failure{Reason: task.ReasonWorkerLost}
		stale, _ := mergedPair(t, s, lost)
		startBalancer(t, s.Share(), Options{})
		time.Sleep(time.Minute)
		sender := startBalancer(t, s.Share(), Options{})
		sender.store.staleRead.Store(stale)

		late := dispatch.LateResult{WorkerID: "w", Functions: []string{"f"}}
		late.Result = dispatch.Result{TaskID: "moved", Attempt: 1, Token: 7, Output: []byte("done")}
		if err := sender.c.DeliverResults(t.Context(), []dispatch.LateResult{late}); err != nil {
			t.Fatal(err)
		}

		time.Sleep(time.Second)
		wantState(t, s, "moved", task.Succeeded)
	})
}

func TestAdoption_ManyJournals_ThoseWithDueWorkComeFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		soon := reminder("soon")
		soon.Due = time.Now().Add(time.Minute)
		running := leaveJournal(t, s, inState(reminder("running"), task.Running))
		large := leaveJournal(t, s, reminders("large", sampleSize+1)...)
		waiting := reminder("waiting")
		waiting.Due = waiting.Deadline // as for a run that waits for a signal
		older := leaveJournal(t, s, reminder("older"), waiting)
		queued := leaveJournal(t, s, reminder("beside"), inState(reminder("queued"), task.Queued))
		home := leaveJournal(t, s, reminder("home"))
		delayed := leaveJournal(t, s, soon)
		newer := leaveJournal(t, s, reminder("newer"))

		b := startBalancer(t, s, Options{}, func(c *Cluster) { c.local.SetHomes(map[string]uint32{"g": home}) })
		time.Sleep(time.Second)

		want := []uint32{delayed, home, queued, running, large, newer, older}
		b.store.mu.Lock()
		defer b.store.mu.Unlock()
		if !slices.Equal(b.store.adopted, want) || !slices.Equal(b.store.loaded, want) {
			t.Errorf("adopted %v and loaded %v, want %v", b.store.adopted, b.store.loaded, want)
		}
	})
}

func TestAdoption_DueWorkArrivesWhileOtherJournalsLoad_IsLoadedNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		for _, r := range reminders("idle", 30) {
			leaveJournal(t, s, r)
		}
		b := startBalancer(t, s, Options{}, func(c *Cluster) { c.store.(*sharedStore).slowLoad.Store(true) })
		time.Sleep(time.Second)

		leaveJournal(t, s, inState(reminder("queued"), task.Queued))

		time.Sleep(5 * time.Second)
		if !b.Holds("queued") || b.Holds("idle0") {
			t.Errorf("loaded: the queued task %v, the oldest reminder %v", b.Holds("queued"), b.Holds("idle0"))
		}
	})
}
