package storetest

import (
	"fmt"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// wantList lists all pages and compares the ids with want.
func wantList(t T, s Store, q task.Query, want ...string) {
	t.Helper()
	q.Limit = max(q.Limit, 1)
	var got []string
	for pages := 0; ; pages++ {
		page, next, err := s.List(t.Context(), q)
		if err != nil || len(page) > q.Limit {
			t.Fatalf("%+v: %d records, error %v", q, len(page), err)
		}
		for i := range page {
			got = append(got, page[i].ID)
		}
		if next == "" {
			break
		}
		if q.Before != "" && next >= q.Before || pages > 1000 {
			t.Fatalf("%+v: the next page is that before %q", q, next)
		}
		q.Before = next
	}
	if !slices.Equal(got, want) {
		t.Errorf("%+v: got %v, want %v", q, got, want)
	}
}

// wantForgettable compares the tasks that may be deleted within a hundred days with
// want, in any order.
func wantForgettable(t T, s Store, want ...string) {
	t.Helper()
	wantForgettableAt(t, s, Epoch.Add(2400*time.Hour), want...)
}

func wantForgettableAt(t T, s Store, at time.Time, want ...string) {
	t.Helper()
	page, next, err := s.Forgettable(t.Context(), at, task.Page{Limit: 1000})
	if err != nil || next != "" {
		t.Fatalf("forgettable: error %v, next %q", err, next)
	}
	if b, ok := s.(Backend); ok && b.Expires {
		want = nil
	}
	var got []string
	for i := range page {
		got = append(got, page[i].ID)
		if !page[i].State.Terminal() || page[i].ForgetAt.IsZero() || page[i].ForgetAt.After(at) {
			t.Errorf("forgettable at %v: %s", at, show(&page[i]))
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("forgettable at %v: got %v, want %v", at, got, want)
	}
}

// some writes tasks in every state, of the functions f and g, with mixed ids. It
// returns them in descending order of their ids.
func some(t T, s Store) []*task.Record {
	t.Helper()
	var all []*task.Record
	var changes []task.Change
	for i := range 35 {
		r := Full(fmt.Sprintf("id-%02d", i), task.State(i%7+1))
		r.Function = string("fg"[i%2])
		r.Owner = [...]string{"", "shop", "bank"}[i%3]
		all = append(all, r)
		changes = append(changes, New(r))
	}
	Write(t, s, changes...)
	slices.Reverse(all)
	return all
}

func ids(all []*task.Record, keep func(*task.Record) bool) (ids []string) {
	for _, r := range all {
		if keep(r) {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

func listPages(t T, b Backend) {
	wantList(t, b, task.Query{Limit: 10})
	all := some(t, b)
	every := ids(all, func(*task.Record) bool { return true })
	for _, limit := range []int{1, 2, 7, 34, 35, 36, 1000} {
		wantList(t, b, task.Query{Limit: limit}, every...)
	}
	wantList(t, b, task.Query{Limit: 3, Before: "id-30"}, every[5:]...)
	wantList(t, b, task.Query{Limit: 3, Before: "id-30x"}, every[4:]...)
	wantList(t, b, task.Query{Limit: 3, Before: "a"})
}

func listFilters(t T, b Backend) {
	all := some(t, b)
	for state := task.None; state <= task.Expired; state++ {
		for _, function := range []string{"", "f", "g", "none"} {
			q := task.Query{State: state, Function: function, Limit: 4}
			for _, owner := range []string{"", "shop", "bank", "nobody"} {
				q.Owner = owner
				wantList(t, b, q, ids(all, func(r *task.Record) bool {
					return (state == task.None || r.State == state) && (function == "" || r.Function == function) && (owner == "" || r.Owner == owner)
				})...)
			}
		}
	}
}

// listSearches covers the filters that need more than the head of a record.
func listSearches(t T, b Backend) {
	var changes []task.Change
	add := func(id string, state task.State, edit func(*task.Record)) {
		r := Full(id, state)
		edit(r)
		changes = append(changes, New(r))
	}
	nothing := func(*task.Record) {}
	add("order-1", task.Failed, nothing)
	add("order-2", task.Failed, func(r *task.Record) { r.Outcome.Failure = &task.Failure{Reason: "OTHER", Message: "X"} })
	add("order-3", task.Cancelled, func(r *task.Record) { r.Outcome.Failure = nil })
	add("order-4", task.Expired, func(r *task.Record) { r.Outcome.Failure = nil })
	add("order-5", task.Queued, func(r *task.Record) { r.Enqueued = Epoch.Add(time.Minute) })
	add("order.1", task.Running, func(r *task.Record) { r.Attempts = r.Attempts[:1] })
	add("orders", task.Succeeded, func(r *task.Record) { r.Metadata, r.Payload = map[string]string{"a": "2", "c": "é"}, nil })
	add("other", task.Queued, func(r *task.Record) { r.Metadata, r.Attempts = nil, nil })
	Write(t, b, changes...)

	for _, limit := range []int{1, 3, 100} {
		search := func(q task.Query, want ...string) {
			t.Helper()
			q.Limit = limit
			wantList(t, b, q, want...)
		}
		search(task.Query{Prefix: "order-"}, "order-5", "order-4", "order-3", "order-2", "order-1")
		search(task.Query{Prefix: "order-", Before: "order-3"}, "order-2", "order-1")
		search(task.Query{Prefix: "order-", Before: "zoo", State: task.Queued}, "order-5")
		search(task.Query{Prefix: "order-1x"})
		search(task.Query{Reason: "X"}, "order-1")
		search(task.Query{Reason: task.ReasonTaskCancelled}, "order-3")
		search(task.Query{Reason: task.ReasonTaskExpired}, "order-4")
		search(task.Query{ErrorMessage: "hy"}, "order-1") // not the succeeded task, whose record has that text too
		search(task.Query{ErrorMessage: "X"}, "order-2")
		search(task.Query{ErrorMessage: "WHY"})
		isWhy := func(r *task.Record) bool { return r.ErrorMessage() == "why" }
		search(task.Query{Conditions: []func(*task.Record) bool{isWhy}}, "order-1")
		search(task.Query{ErrorMessage: "mm"}) // of an attempt
		search(task.Query{ErrorMessage: "why", State: task.Queued})
		search(task.Query{Worker: "w@10.0.0.1:9"}, "order.1")
		search(task.Query{Worker: "w2", State: task.Queued}, "order-5")
		search(task.Query{EnqueuedFrom: Epoch.Add(time.Minute)}, "order-5")
		search(task.Query{EnqueuedFrom: Epoch.Add(time.Minute + 1)})
		search(task.Query{EnqueuedBefore: Epoch})
		search(task.Query{EnqueuedFrom: Epoch, EnqueuedBefore: Epoch.Add(time.Minute), Reason: "OTHER"}, "order-2")
		search(task.Query{Metadata: map[string]string{"c": "é"}}, "orders")
		search(task.Query{Metadata: map[string]string{"a": "1", "b": ""}, State: task.Queued}, "order-5")
		search(task.Query{Metadata: map[string]string{"c": ""}})
	}
	page, _, err := b.List(t.Context(), task.Query{Worker: "w2", Metadata: map[string]string{"c": "é"}, Limit: 1})
	if err != nil || len(page) != 1 {
		t.Fatalf("got %v, %v", page, err)
	}
	want := *changes[6].Record
	same(t, &page[0], listed(&want))
}

// listShort: a listing finds the few tasks of one function among many others.
func listShort(t T, b Backend) {
	changes := make([]task.Change, 0, 25_000)
	for i := range cap(changes) {
		r := Small(fmt.Sprintf("id-%05d", i), task.Queued)
		if i == 3 || i == 24_000 {
			r.Function = "rare"
		}
		changes = append(changes, New(r))
	}
	Write(t, b, changes...)
	wantList(t, b, task.Query{Function: "rare", Limit: 10}, "id-24000", "id-00003")
	wantList(t, b, task.Query{State: task.Running, Limit: 10})
	wantList(t, b, task.Query{Reason: "NONE", Limit: 10})
}

func listForgettable(t T, b Backend) {
	if b.Expires {
		return
	}
	var changes []task.Change
	for i := range 10 {
		r := Small(fmt.Sprint("t", i), task.Succeeded+task.State(i%4))
		r.ForgetAt = Epoch.Add(time.Duration(10-i) * time.Minute)
		changes = append(changes, New(r))
	}
	never := Small("never", task.Failed)
	never.ForgetAt = time.Time{}
	Write(t, b, append(changes, New(never), New(Small("q", task.Queued)))...)
	wantForgettableAt(t, b, Epoch)
	wantForgettableAt(t, b, Epoch.Add(3*time.Minute-1), "t8", "t9")
	wantForgettableAt(t, b, Epoch.Add(3*time.Minute), "t7", "t8", "t9")
	page, next, err := b.Forgettable(t.Context(), Epoch.Add(time.Hour), task.Page{Limit: 4})
	if err != nil || len(page) != 4 || next == "" {
		t.Errorf("of 10 that may be forgotten, 4 at a time: got %d, next %q, error %v", len(page), next, err)
	}
	for i := range page {
		Write(t, b, task.Change{Forget: page[i].ID})
	}
	page, _, err = b.Forgettable(t.Context(), Epoch.Add(time.Hour), task.Page{Limit: 100})
	if err != nil || len(page) != 6 {
		t.Errorf("after forgetting 4 of 10: got %d, error %v", len(page), err)
	}
}

func listLeavesOut(t T, b Backend) {
	done := Full("done", task.Failed)
	bigger := Full("bigger", task.Failed)
	bigger.Outcome.Result = make([]byte, 10_000)
	running := Full("running", task.Running)
	Write(t, b, New(done), New(bigger), New(running))
	page, _, err := b.List(t.Context(), task.Query{Limit: 10})
	if err != nil || len(page) != 3 {
		t.Fatalf("got %v, %v", page, err)
	}
	for i, want := range []*task.Record{running, done, bigger} {
		same(t, &page[i], listed(want))
		if page[i].Payload != nil || page[i].Metadata != nil || page[i].Attempts != nil || page[i].Outcome.Result != nil {
			t.Errorf("%s has parts that a listing leaves out", page[i].ID)
		}
	}
}

// listed returns the parts of a task that a listing contains.
func listed(r *task.Record) *task.Record {
	r = r.Clone()
	r.ListedAttempt = r.LastAttempt()
	r.Payload, r.Metadata, r.Attempts, r.Outcome.Result, r.PayloadBytes = nil, nil, nil, nil, 0
	return r
}
