package postgres

import (
	"context"
	"errors"
	"sync"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

func TestGet_CallsShareAQuery_EachHasItsOwnResult(t *testing.T) {
	t.Parallel()
	url := database(t)
	s := open(t, url, "a")
	storetest.Write(t, s, storetest.New(storetest.Small("good", task.Queued)), storetest.New(storetest.Small("damaged", task.Queued)))
	execute(t, url, `UPDATE reparto.task SET record = substr(record, 1, 3) WHERE id = 'damaged'`)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for _, neighbour := range []string{"good", "not text: \x00"} {
		var calls []*get
		for _, id := range []string{"good", "good", "damaged", "missing", neighbour} {
			calls = append(calls, &get{ctx: t.Context(), id: id, done: make(chan struct{})})
		}
		s.answer(append(calls, &get{ctx: ended, id: "good", done: make(chan struct{})}))
		for _, g := range calls[:2] {
			if g.err != nil || g.found == nil || string(g.found.Payload) != "123456789" {
				t.Fatalf("beside %q: got %+v, %v", neighbour, g.found, g.err)
			}
			clear(g.found.Payload)
		}
		if err := calls[2].err; !errors.Is(err, record.ErrDamaged) {
			t.Errorf("beside %q: the damaged task has the error %v", neighbour, err)
		}
		if g := calls[3]; g.found != nil || g.err != nil {
			t.Errorf("beside %q: the missing task is %+v, %v", neighbour, g.found, g.err)
		}
	}
}

func TestGet_QueryHangs_NextCallUsesAnotherConnection(t *testing.T) {
	t.Parallel()
	url := database(t)
	s := open(t, url, "a")
	var calls sync.WaitGroup
	defer calls.Wait()
	defer lockTable(t, url)()
	for n := 1; n <= 2; n++ {
		calls.Go(func() { _, _ = s.Get(t.Context(), "t") })
		testkit.Eventually(t, "each call has a query", func() bool {
			const count = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND state = 'active' AND query = $1"
			var queries int
			return s.writes.QueryRow(t.Context(), count, selectTasks).Scan(&queries) == nil && queries == n
		})
	}
}
