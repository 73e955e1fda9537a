package storetest

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"reparto/internal/core/task"
)

// Mixed returns n tasks with all states, and with some functions, keys and times, many of them equal. The
// records have all versions of the encoding.
func Mixed(n int) []*task.Record {
	random := rand.New(rand.NewPCG(1, 2))
	all := make([]*task.Record, n)
	for i := range all {
		id, state := fmt.Sprintf("%c-%05d", "ab"[random.IntN(2)], i), task.State(1+random.IntN(7))
		r := [...]func(string, task.State) *task.Record{Small, Full, withCallback}[random.IntN(3)](id, state)
		r.Function, r.Key = [...]string{"f", "ff", "g"}[random.IntN(3)], [...]string{"", "k", "kñ", strings.Repeat("k", 128)}[random.IntN(4)]
		r.Enqueued = Epoch.Add(time.Duration(random.IntN(10)))
		if r.Durable != nil {
			r.Durable.FailedRetention = time.Duration(random.IntN(2))
			r.Durable.Manual = i%3 == 0
			switch child := Child(id[:1], id, state); i % 8 {
			case 0, 1:
				r.ID, r.Durable.Run = child.ID, child.Durable.Run
			case 2: // these two only look like children
				r.ID = task.CallbackID(child.ID, "")
			case 3:
				r.ID = child.ID[:len(child.ID)-1] + "x"
			}
		}
		if state.Terminal() {
			r.Finished = Epoch.Add(time.Duration(random.IntN(10)) * time.Second)
		}
		all[i] = r
	}
	return all
}

// WantOrders compares the listings of a store that has the tasks of Mixed, in each order and with each
// indexed filter. The pages have up to limit tasks.
func WantOrders(t T, s Store, all []*task.Record, limit int) {
	t.Helper()
	filters := []task.Query{
		{}, {State: task.Queued}, {State: task.Succeeded}, {State: task.Failed}, {Among: task.RetryableStates}, {Among: task.UnfinishedStates},
		{Function: "f"}, {Function: "none"}, {Key: "k"}, {Key: "kñ", Function: "g"}, {Key: strings.Repeat("k", 128)}, {Key: "k", State: task.Expired},
		{Parent: "a"}, {Parent: "b", Key: "k", Prefix: "b"}, {NoParent: true}, {Manual: true}, {Manual: true, Function: "f"}, {Manual: true, Waiting: true},
		{Prefix: "a-"}, {Prefix: "b-0001", Function: "ff"}, {Reason: "X", Function: "g"},
		{EnqueuedFrom: Epoch.Add(3), EnqueuedBefore: Epoch.Add(6)}, {EnqueuedFrom: Epoch.Add(9), Function: "f"},
		{EnqueuedBefore: Epoch.Add(2), State: task.Failed}, {EnqueuedFrom: Epoch.Add(5), EnqueuedBefore: Epoch.Add(4)},
	}
	for order := task.ByID; order <= task.ByFinished; order++ {
		sorted := slices.SortedFunc(slices.Values(all), func(a, b *task.Record) int {
			at := [...]int{task.ByEnqueued: b.Enqueued.Compare(a.Enqueued), task.ByFinished: b.Finished.Compare(a.Finished)}
			return cmp.Or(at[order], strings.Compare(b.ID, a.ID))
		})
		for _, q := range filters {
			q.Order, q.Limit = order, limit
			wantList(t, s, q, ids(sorted, q.Matches)...)
		}
	}
}

// listOrders: the indexes follow each kind of change, also several of one task in a Write.
func listOrders(t T, b Backend) {
	stored := map[string]*task.Record{}
	var changes []task.Change
	for _, r := range Mixed(100) {
		stored[r.ID], changes = r, append(changes, New(r))
	}
	Write(t, b, changes...)
	WantOrders(t, b, slices.Collect(maps.Values(stored)), 9)
	random, known := rand.New(rand.NewPCG(3, 4)), slices.Sorted(maps.Keys(stored))
	for range 3 {
		changes = changes[:0]
		for range 100 {
			id := known[random.IntN(len(known))]
			changes = append(changes, changeOf(random, id, stored[id]))
			if stored[id] = changes[len(changes)-1].Record; stored[id] == nil {
				delete(stored, id)
			}
		}
		Write(t, b, changes...)
	}
	if b.Reopen != nil {
		b.Store = b.Reopen()
	}
	WantOrders(t, b, slices.Collect(maps.Values(stored)), 1000)
}

// changeOf returns a change of a task, which is nil if it is not stored.
func changeOf(random *rand.Rand, id string, old *task.Record) task.Change {
	r := Small(id, task.State(1+random.IntN(7)))
	if r.State.Terminal() {
		r.Finished = Epoch.Add(time.Duration(random.IntN(10)) * time.Second)
	}
	switch {
	case old == nil:
		r.Enqueued = Epoch.Add(time.Duration(random.IntN(10)))
		if task.IsChildID(id) {
			r.Durable = Child(id[:1], id, r.State).Durable
		}
		return New(r)
	case random.IntN(4) == 0:
		return task.Change{Forget: id}
	}
	r.Task, r.Enqueued = old.Task, old.Enqueued
	return Later(r, old.State)
}

// listKept: stores delete at different times, and give the same answers.
func listKept(t T, b Backend) {
	end := time.Now().Add(time.Hour).Truncate(time.Second).Add(500)
	var changes []task.Change
	for id, forgetAt := range map[string]time.Time{"before": end.Add(-1), "at": end, "after": end.Add(1), "never": {}} {
		r := Small(id, task.Failed)
		r.Key, r.ForgetAt = "k", forgetAt
		changes = append(changes, New(r))
	}
	Write(t, b, changes...)
	for order := task.ByID; order <= task.ByFinished; order++ {
		for _, q := range []task.Query{{}, {State: task.Failed}, {Function: "f"}, {Key: "k"}, {EnqueuedFrom: Epoch}} {
			q.Order, q.KeptAt = order, end.Add(-2)
			wantList(t, b, q, "never", "before", "at", "after")
			q.KeptAt = end
			wantList(t, b, q, "never", "after")
			q.KeptAt = end.Add(time.Second)
			wantList(t, b, q, "never")
		}
	}
}
