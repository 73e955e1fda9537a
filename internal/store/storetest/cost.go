package storetest

import (
	"fmt"
	"time"

	"reparto/internal/core/task"
)

// LongHistory stores more outcomes than any store reads for one page, and before them, in every order,
// the failed task "a" with a function and a key of its own. It returns queries, each of which selects
// only that task.
func LongHistory(t T, s Store) (queries []task.Query) {
	t.Helper()
	rare := Small("a", task.Failed)
	rare.Function, rare.Key, rare.Enqueued, rare.Finished = "rare", "rare", Epoch.Add(-time.Hour), Epoch.Add(-time.Hour)
	changes := []task.Change{New(rare)}
	for i := range 10_100 {
		changes = append(changes, New(Small(fmt.Sprintf("id-%05d", i), task.Succeeded)))
	}
	Write(t, s, changes...)
	for order := task.ByID; order <= task.ByFinished; order++ {
		for _, q := range []task.Query{
			{State: task.Failed}, {Among: task.RetryableStates}, {Function: "rare"}, {Key: "rare"}, {EnqueuedBefore: Epoch}, {Prefix: "a"},
		} {
			q.Order, q.Limit = order, 10
			queries = append(queries, q)
		}
	}
	return queries
}

// listRare: one call finds a rare task in a long history, and knows that it is the only one.
func listRare(t T, b Backend) {
	if b.Reopen == nil { // a store in memory has no indexes
		return
	}
	for _, q := range LongHistory(t, b) {
		if page, next, err := b.List(t.Context(), q); err != nil || len(page) != 1 || next != "" {
			t.Errorf("%+v: %d tasks, next %q, error %v", q, len(page), next, err)
		}
	}
	// These conditions select too many tasks to sort them.
	for _, q := range []task.Query{{Function: "f"}, {EnqueuedFrom: Epoch}, {Prefix: "id-"}} {
		for q.Order = task.ByID; q.Order <= task.ByFinished; q.Order++ {
			q.Limit = 2
			if page, _, err := b.List(t.Context(), q); err != nil || len(page) != 2 || page[0].ID != "id-10099" {
				t.Errorf("%+v: %d tasks, error %v; want the last two", q, len(page), err)
			}
		}
	}
}
