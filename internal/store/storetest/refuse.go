package storetest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"reparto/internal/core/task"
)

// verdictsOf writes the changes and returns a verdict for each.
func verdictsOf(t T, s Store, changes ...task.Change) []task.Verdict {
	t.Helper()
	verdicts, err := s.Write(t.Context(), changes)
	if err != nil {
		t.Fatalf("a change that is refused failed the write: %v", err)
	}
	if verdicts == nil {
		return make([]task.Verdict, len(changes))
	}
	if len(verdicts) != len(changes) {
		t.Fatalf("%d verdicts for %d changes", len(verdicts), len(changes))
	}
	return verdicts
}

// poison: a change that can't be stored is refused each time, and the other changes of
// its Write are stored.
func poison(t T, b Backend) {
	bad := []task.Change{
		{},
		{Setting: &task.Setting{Kind: task.PausedFunction, Name: "f"}, Forget: "a"},
		{Setting: &task.Setting{Kind: task.PausedFunction}},
		{Setting: &task.Setting{Name: "f"}},
		New(&task.Record{Task: task.Task{Function: "f"}, State: task.Queued}),
		New(&task.Record{Task: task.Task{ID: "none", Function: "f"}}),
		New(&task.Record{Task: task.Task{ID: "unknown", Function: "f"}, State: task.Expired + 1}),
	}
	for _, r := range b.Refused {
		bad = append(bad, New(r))
	}
	want := map[string]*task.Record{"none": nil, "unknown": nil}
	for i := range bad {
		before, after := fmt.Sprint("before-", i), fmt.Sprint("after-", i)
		want[before], want[after] = Full(before, task.Queued), Small(after, task.Succeeded)
		first, last := New(want[before]), New(want[after])
		for range 2 {
			verdicts := verdictsOf(t, b, first, bad[i], last, Pause(after))
			first, last = Later(want[before], want[before].State), Later(want[after], want[after].State)
			for j, v := range verdicts {
				if refused := j == 1; refused != (v.Code == task.Refused) || refused != (v.Reason != "") {
					t.Errorf("bad change %d: the verdict on change %d is %+v", i, j, v)
				}
			}
		}
		if r := bad[i].Record; r != nil && r.ID != "" {
			want[r.ID] = nil
		}
	}
	check(t, b, want)
	if b.Reopen == nil {
		loadAll(t, b)
	}
}

// refusedLater: a refused change leaves a stored task unchanged, even if an earlier
// change in the same Write was accepted.
func refusedLater(t T, b Backend) {
	was := Full("t", task.Running)
	Write(t, b, New(was))
	bad := Later(Full("t", task.Expired+1), task.Running)
	if v := verdictsOf(t, b, bad); v[0].Code != task.Refused {
		t.Fatalf("the verdict is %+v", v)
	}
	Want(t, b, "t", was)
	done := Full("t", task.Failed)
	if v := verdictsOf(t, b, Later(done, task.Running), bad); v[0].Code != task.Stored || v[1].Code != task.Refused {
		t.Fatalf("the verdicts are %+v", v)
	}
	check(t, b, map[string]*task.Record{"t": done})
}

// cancelled: after its context has ended, a call returns the context's error, and the
// store still works.
func cancelled(t T, b Backend) {
	Write(t, b, New(Full("old", task.Queued)))
	ctx, cancel := context.WithCancelCause(context.Background())
	gone := errors.New("nobody wants it")
	cancel(gone)
	if _, err := b.Write(ctx, []task.Change{New(Full("t", task.Queued))}); !errors.Is(err, gone) {
		t.Errorf("write: %v", err)
	}
	if _, err := b.Get(ctx, "old"); !errors.Is(err, gone) {
		t.Errorf("get: %v", err)
	}
	if _, _, err := b.List(ctx, task.Query{Limit: 1}); !errors.Is(err, gone) {
		t.Errorf("list: %v", err)
	}
	if _, err := b.GetMany(ctx, []string{"old"}); !errors.Is(err, gone) {
		t.Errorf("get many: %v", err)
	}
	if _, _, err := b.Forgettable(ctx, Epoch, task.Page{Limit: 1}); !errors.Is(err, gone) {
		t.Errorf("forgettable: %v", err)
	}
	if _, _, err := b.Load(ctx, task.Page{Limit: 1}); !errors.Is(err, gone) {
		t.Errorf("load: %v", err)
	}
	if _, err := b.Settings(ctx); !errors.Is(err, gone) {
		t.Errorf("settings: %v", err)
	}
	Write(t, b, forgetNew("t"), New(Full("t", task.Queued))) // it may or may not be stored
	Want(t, b, "t", Full("t", task.Queued))
	Want(t, b, "old", Full("old", task.Queued))
}

// attempts: a change need not write attempts below FromAttempt again. Reads still
// return all attempts with their messages, in every state and after a manual retry.
func attempts(t T, b Backend) {
	r := Small("t", task.Queued)
	r.Payload = nil
	Write(t, b, New(r))
	was := task.Queued
	step := func(state task.State, from int, resumed bool) {
		t.Helper()
		r.State = state
		c := Later(r, was)
		c.FromAttempt, c.Resumed = from, resumed
		Write(t, b, c)
		was = state
		Want(t, b, "t", r)
	}
	ended := func(n int, size int) task.Attempt {
		return task.Attempt{Number: n, Token: uint64(n), WorkerID: "w", Started: Epoch, Ended: Epoch.Add(time.Second),
			Failure: &task.Failure{Reason: "R", Message: strings.Repeat(string(rune('a'+n%26)), size), Retry: true, Stack: strings.Repeat("at f\n", size%300)}}
	}
	for n := 1; n <= task.MaxAttemptsKept+3; n++ {
		r.Attempts = append(r.Attempts, task.Attempt{Number: n, Token: uint64(n), WorkerID: "w", Started: Epoch})
		r.Attempts = r.Attempts[max(0, len(r.Attempts)-task.MaxAttemptsKept):]
		step(task.Running, n, false)
		r.Attempts[len(r.Attempts)-1] = ended(n, 100*(n%40))
		step(task.Scheduled, n, false)
	}
	last := len(r.Attempts) - 1
	n := r.Attempts[last].Number
	r.Attempts[last] = ended(n, 3000)
	step(task.Scheduled, n, false)
	r.Attempts[last].Failure.Stack = "main.go:7"
	step(task.Scheduled, n, false)
	r.Attempts[last] = ended(n, 3000) // without a stack
	step(task.Scheduled, n, true)
	r.Attempts[last].Ended, r.Attempts[last].Failure = time.Time{}, nil // the worker has reconnected
	step(task.Running, n, true)
	r.Attempts = r.Attempts[:last] // the attempt was not sent to the worker
	step(task.Queued, n, false)
	done := Small("t", task.Failed)
	r.Outcome, r.Finished, r.ForgetAt = done.Outcome, done.Finished, done.ForgetAt
	step(task.Failed, n, false)
	r.Outcome, r.Finished, r.ForgetAt = task.Outcome{}, time.Time{}, time.Time{}
	step(task.Queued, n, false)
	Write(t, b, task.Change{Forget: "t"})
	bare := &task.Record{Task: task.Task{ID: "t", Function: "g"}, State: task.Queued}
	Write(t, b, New(bare))
	check(t, b, map[string]*task.Record{"t": bare})
}

// pagesForgettable: further pages continue after tasks that were not deleted.
func pagesForgettable(t T, b Backend) {
	if b.Expires {
		return
	}
	var changes []task.Change
	var want []string
	for i := range 9 {
		r := Small(fmt.Sprint("id-", i), task.Succeeded)
		r.ForgetAt = Epoch.Add(time.Duration(i/3) * time.Second)
		want = append(want, r.ID)
		changes = append(changes, New(r))
	}
	Write(t, b, changes...)
	for _, limit := range []int{1, 2, 4, 9} {
		p := task.Page{Limit: limit}
		var got []string
		for range 20 {
			page, next, err := b.Forgettable(t.Context(), Epoch.Add(time.Hour), p)
			if err != nil || len(page) > limit {
				t.Fatalf("%d of at most %d records, error %v", len(page), limit, err)
			}
			for i := range page {
				got = append(got, page[i].ID)
			}
			if p.After = next; next == "" {
				break
			}
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("in pages of %d: %v, want %v", limit, got, want)
		}
	}
}
