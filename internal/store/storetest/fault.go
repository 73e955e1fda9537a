package storetest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"reparto/internal/core/task"
)

// forgetNew deletes a task after its first Write failed.
func forgetNew(id string) task.Change { return task.Change{Forget: id, Unfinished: true} }

// hanging: if the disk hangs, a write returns when its context ends, and the caller may
// change its data again. Once the disk answers, the store works again.
func hanging(t T, b Backend) {
	if b.Break == nil {
		return
	}
	Write(t, b, New(Full("old", task.Queued)))
	mend := b.Break(Hangs)
	for range 2 { // the second waits for the first
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		changes := []task.Change{New(Full("t", task.Queued)), {Forget: "old"}}
		if _, err := b.Write(ctx, changes); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("write: %v", err)
		}
		cancel()
		r := changes[0].Record
		r.Payload[0], r.Metadata["a"], r.State = 'x', "other", task.Failed
		clear(changes)
	}
	mend()
	Write(t, b, forgetNew("t"), New(Full("t", task.Queued)), task.Change{Forget: "old"}, New(Full("old", task.Queued)))
	check(t, b, map[string]*task.Record{"t": Full("t", task.Queued), "old": Full("old", task.Queued)})
}

// slow: a write succeeds if the disk answers before its context ends.
func slow(t T, b Backend) {
	if b.Break == nil {
		return
	}
	want := map[string]*task.Record{}
	for n := range 3 {
		r := Full(fmt.Sprint("t", n), task.Queued)
		want[r.ID] = r
		mend := b.Break(Hangs)
		done := make(chan error, 1)
		go func() {
			_, err := b.Write(t.Context(), []task.Change{New(r)})
			done <- err
		}()
		select {
		case err := <-done:
			t.Errorf("the write did not wait for the disk: %v", err)
			done <- err
		case <-time.After(20 * time.Millisecond):
		}
		mend()
		if err := <-done; err != nil {
			t.Fatalf("write: %v", err)
		}
	}
	check(t, b, want)
}

// failing: a failed write may or may not have taken effect. Earlier data survives, the
// changes can be repeated, and deleted new tasks leave nothing behind.
func failing(t T, b Backend) {
	if b.Break == nil {
		return
	}
	want := map[string]*task.Record{}
	for _, fault := range []Fault{Fails, FailsAfter} {
		name := func(s string) string { return fmt.Sprint(s, "-", fault) }
		old, ends, done := name("old"), name("ends"), name("done")
		Write(t, b, New(Full(old, task.Queued)), New(Full(ends, task.Running)), New(Full(done, task.Failed)))
		changes := []task.Change{
			New(Full(name("gone"), task.Queued)), New(Full(name("again"), task.Queued)), New(Small(done, task.Queued)),
			Later(Full(ends, task.Succeeded), task.Running), Pause(name("f")),
		}
		mend := b.Break(fault)
		for range 2 {
			if _, err := b.Write(t.Context(), changes); err == nil {
				t.Errorf("fault %d: the write did not fail", fault)
			}
		}
		mend()
		again := Small(name("again"), task.Queued)
		again.Seq = 9
		Write(t, b, forgetNew(name("gone")), forgetNew(again.ID), forgetNew(done), New(again), changes[3], changes[4])
		want[old], want[ends], want[done] = Full(old, task.Queued), Full(ends, task.Succeeded), Full(done, task.Failed)
		want[again.ID], want[name("gone")] = again, nil
	}
	wantForgettable(t, b, "done-0", "done-1", "ends-0", "ends-1")
	WantSettings(t, b, *Pause("f-0").Setting, *Pause("f-1").Setting)
	check(t, b, want)
}

// twoWriters: if two balancers write new tasks with the same ID, only one is stored.
// Each loads only its own tasks, and can't delete unfinished tasks of the other.
func twoWriters(t T, b Backend) {
	other, err := b.Share()
	if err != nil { // the store supports only one balancer, which must still work
		Write(t, b, New(Full("t", task.Queued)))
		check(t, b, map[string]*task.Record{"t": Full("t", task.Queued)})
		return
	}
	const tasks = 100
	writers := [2]Store{b, other}
	var stored [2]map[string]*task.Record
	var wg sync.WaitGroup
	for w, s := range writers {
		stored[w] = map[string]*task.Record{}
		wg.Go(func() {
			for n := range tasks {
				r := Small(fmt.Sprint("t", n), task.Queued)
				r.Seq, r.Payload = uint64(n+1), fmt.Append(nil, "of writer ", w)
				verdicts, err := s.Write(t.Context(), []task.Change{New(r)})
				switch {
				case err != nil:
					t.Errorf("write: %v", err)
				case verdicts == nil || verdicts[0].Code == task.Stored:
					stored[w][r.ID] = r
				case verdicts[0].Code != task.Conflict:
					t.Errorf("the verdict on a task that the other may have written is %+v", verdicts[0])
				}
			}
		})
	}
	wg.Wait()
	if n := len(stored[0]) + len(stored[1]); n != tasks {
		t.Errorf("%d new tasks of %d IDs were stored", n, tasks)
	}
	for w, s := range writers {
		loaded := loadAll(t, s)
		if len(loaded) != len(stored[w]) {
			t.Errorf("writer %d loads %d tasks, and wrote %d", w, len(loaded), len(stored[w]))
		}
		for id, r := range stored[w] {
			if loaded[id] == nil {
				t.Errorf("writer %d does not load %s, which it wrote", w, id)
			}
			Write(t, writers[1-w], forgetNew(id))
			Want(t, writers[1-w], id, r)
		}
		Write(t, s, Pause(fmt.Sprint("f", w)))
	}
	WantSettings(t, b, *Pause("f0").Setting, *Pause("f1").Setting)
	WantSettings(t, other, *Pause("f0").Setting, *Pause("f1").Setting)
}
