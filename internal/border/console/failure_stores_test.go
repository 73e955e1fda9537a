package console

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/file"
	"reparto/internal/store/memory"
	"reparto/internal/store/postgres"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func TestFailures_HandledChildrenHaveTheSameError_RowAndButtonsLeaveThemOut(t *testing.T) {
	t.Run("memory", func(t *testing.T) { leavesHandledChildrenOut(t, memory.New()) })
	t.Run("file", func(t *testing.T) {
		store, err := file.Open(t.Context(), t.TempDir(), file.Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { store.Close() })
		leavesHandledChildrenOut(t, store)
	})
	t.Run("postgres", func(t *testing.T) {
		testkit.Long(t)
		options := postgres.Options{Node: "a", Migrate: true}
		store, err := postgres.Open(t.Context(), servers.SharedPostgres(t).Database(t), options)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { store.Close(testkit.Patience) })
		leavesHandledChildrenOut(t, store)
	})
}

// addOrder stores a run whose child "charge" has failed with a message, and returns that child's ID.
func addOrder(t *testing.T, store dispatch.Store, id string, state task.State, why, message string) string {
	t.Helper()
	order := plain("order", state, why, nil)
	if order.ID = id; state == task.Scheduled {
		order.Due, order.Finished, order.ForgetAt = time.Now().Add(time.Hour), time.Time{}, time.Time{}
		order.Outcome = task.Outcome{}
	}
	charge := plain("charge", task.Failed, "ERROR", order)
	charge.Outcome.Failure.Message = message
	storetest.Write(t, store, storetest.New(order), storetest.New(charge))
	return charge.ID
}

func leavesHandledChildrenOut(t *testing.T, store dispatch.Store) {
	var handled []string
	for i := range 5 {
		handled = append(handled, addOrder(t, store, fmt.Sprint("waits", i), task.Scheduled, "", "HTTP 402"))
	}
	handled = append(handled, addOrder(t, store, "done", task.Succeeded, "", "HTTP 402"))
	handled = append(handled, addOrder(t, store, "buggy", task.Failed, "BUG", "HTTP 402"))
	for i, message := range []string{"HTTP 402", "HTTP 402", "HTTP 4021"} {
		addOrder(t, store, fmt.Sprint("fails", i), task.Failed, "DEPENDENCY_FAILED", message)
	}
	s := open(t, store, nil)
	_, _, page := s.get("find?q=http+4021")
	shows(t, page, "HTTP 4021", "!HTTP 402 ")

	_, _, page = s.get("failures?function=charge")
	rows := elements(s.parse(page), "tr")[1:]
	for i, want := range []int{3, 2, 1} {
		links := linksOf(rows[i])
		_, _, list := s.get(links[0])
		count, listed := textOf(elements(rows[i], "a")[0]), strings.Count(list, `name="task"`)
		if count != fmt.Sprint(want) || listed != want {
			t.Errorf("row %d counts %s tasks and lists %d, want %d", i, count, listed, want)
		}
		_, _, question := s.get(links[2])
		sentence := fmt.Sprintf("with their runs: %d. Runs that would be retried: %[1]d.", want)
		shows(t, question, sentence, "!left out")
		_, _, question = s.get(links[3])
		shows(t, question, fmt.Sprintf("would be deleted: %d.", want))
	}

	_, _, question := s.get(linksOf(rows[1])[3])
	_, _, page = s.send("bulk", s.fieldsOfForm(question, "bulk"))
	shows(t, page, "Tasks deleted: 2.")
	_, _, question = s.get(linksOf(rows[0])[2])
	s.send("bulk", s.fieldsOfForm(question, "bulk"))
	s.wantStates("FAILED FAILED QUEUED", "buggy", "fails0", "fails2")
	s.wantStates(strings.Join(times(len(handled), "FAILED"), " "), handled...)
}

func TestFailures_RunWentOnAfterARejection_CountsOnlyTheLastOne(t *testing.T) {
	store, run := memory.New(), plain("order", task.Failed, "DEPENDENCY_FAILED", nil)
	first, second := plain("ask", task.Failed, "REJECTED", run), plain("again", task.Failed, "REJECTED", run)
	first.Durable.Manual, second.Durable.Manual = true, true
	first.Finished, second.Enqueued = run.Enqueued.Add(time.Minute), run.Enqueued.Add(2*time.Minute)
	storetest.Write(t, store, storetest.New(run), storetest.New(first), storetest.New(second))
	s := open(t, store, nil)
	_, _, page := s.get("failures")
	shows(t, page, "again REJECTED 1", "!ask REJECTED")
	_, _, page = s.get("bulk?do=delete&unhandled=true&reason=REJECTED")
	shows(t, page, "would be deleted: 1.")
}

// A call reads 1,000 tasks at a time, so it deletes some parents before it reads their children.
func TestDelete_UnhandledDescendantsFillSeveralPages_DeletesAll(t *testing.T) {
	store, root := memory.New(), plain("walk", task.Failed, "DEPENDENCY_FAILED", nil)
	changes := []task.Change{storetest.New(root)}
	for i := range 600 {
		middle := plain(fmt.Sprint("walk", i), task.Failed, "DEPENDENCY_FAILED", root)
		changes = append(changes, storetest.New(middle), storetest.New(plain("leaf", task.Failed, "BUG", middle)))
	}
	storetest.Write(t, store, changes...)
	_, _, page := open(t, store, nil).post("bulk", "do", "delete", "unhandled", "true")
	shows(t, page, "Tasks deleted: 1,201.")
}
