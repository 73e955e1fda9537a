package postgres

import (
	"errors"
	"fmt"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
)

func TestShelves_OlderBalancerHasHeldTheJournal_AreCountedAgain(t *testing.T) {
	t.Parallel()
	url := database(t)
	s := open(t, url, "a")
	storetest.WantShelves(t, s, nil)
	storetest.Write(t, s, storetest.Cold("waits", storetest.QueueShelf, 1), storetest.Cold("runs", storetest.QueueShelf, 2),
		storetest.Cold("ends", storetest.QueueShelf, 3), storetest.Cold("due", storetest.DelayedShelf, 4))
	closeStore(t, s)
	execute(t, url, "UPDATE reparto.journal SET epoch = epoch + 1", "DELETE FROM reparto.task WHERE id = 'ends'",
		fmt.Sprintf("UPDATE reparto.task SET state = %d WHERE id = 'runs'", task.Running),
		fmt.Sprintf("UPDATE reparto.task SET state = %d WHERE id = 'due'", task.Queued))
	s = open(t, url, "a")
	storetest.WantShelves(t, s, map[task.Shelf]int{storetest.QueueShelf: 1})
	if page, _, err := s.Load(t.Context(), task.Page{Limit: 9}); err != nil || len(page) != 2 || page[0].ID != "due" || page[1].ID != "runs" {
		t.Errorf("Load returns %+v, %v", page, err)
	}
}

func TestShelves_JournalOfThisVersion_IsNotCountedAgain(t *testing.T) {
	t.Parallel()
	url := database(t)
	s := open(t, url, "a")
	storetest.WantShelves(t, s, nil)
	storetest.Write(t, s, storetest.Cold("a", storetest.QueueShelf, 1))
	s.unsure = true // the next Write raises the epoch
	storetest.Write(t, s, storetest.Cold("b", storetest.QueueShelf, 2))
	closeStore(t, s)
	execute(t, url, "UPDATE reparto.shelf SET tasks = tasks + 5, bytes = bytes + 500") // a count of the rows would notice
	s = open(t, url, "a")
	storetest.WantShelves(t, s, map[task.Shelf]int{storetest.QueueShelf: 7})
}

func TestCountTasks_WarmAndCold_CountsBothAndDeletesEmptyShelves(t *testing.T) {
	t.Parallel()
	s := open(t, database(t), "a")
	ends := storetest.Cold("ends", storetest.DelayedShelf, 2)
	storetest.Write(t, s, storetest.Cold("a", storetest.QueueShelf, 1), ends, storetest.New(storetest.Small("warm", task.Queued)))
	storetest.Write(t, s, storetest.Warm(ends, task.Cancelled))
	var tasks, shelves int
	err := errors.Join(s.countTasks(t.Context()),
		s.reads.QueryRow(t.Context(), "SELECT tasks, (SELECT count(*) FROM reparto.shelf) FROM reparto.journal").Scan(&tasks, &shelves))
	if err != nil || tasks != 2 || shelves != 1 {
		t.Errorf("%d tasks and %d shelves; %v", tasks, shelves, err)
	}
}
