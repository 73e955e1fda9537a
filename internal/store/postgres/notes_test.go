package postgres

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

func TestWrite_NotesOfAnotherBalancersTask_AreIgnored(t *testing.T) {
	t.Parallel()
	url := database(t)
	holder, other := open(t, url, "a"), open(t, url, "b")
	storetest.Write(t, holder, storetest.WithNotes(storetest.New(storetest.Noted("t", task.Running)), "n1", "one"))
	storetest.Write(t, other, storetest.WithNotes(task.Change{NotesOf: "t"}, "n1", "", "n2", "two"))
	storetest.WantNotes(t, other, "t", "n1", "one")
}

func TestSweep_OlderBalancerFinishedATask_DeletesOnlyItsNotes(t *testing.T) {
	t.Parallel()
	s := open(t, database(t), "a")
	for id, state := range map[string]task.State{"left": task.Running, "running": task.Running, "finished": task.Failed} {
		storetest.Write(t, s, storetest.WithNotes(storetest.New(storetest.Noted(id, state)), "n1", "one"))
	}
	storetest.Write(t, s, storetest.Later(storetest.Small("left", task.Succeeded), task.Running)) // as if it had no notes
	storetest.WantNotes(t, s, "left", "n1", "one")
	if err := s.sweepNotes(t.Context()); err != nil {
		t.Fatal(err)
	}
	storetest.WantNotes(t, s, "left")
	storetest.WantNotes(t, s, "running", "n1", "one")
	storetest.WantNotes(t, s, "finished", "n1", "one")
}

// withOutput stores a running task with n notes of 1,000 bytes that can't be compressed.
func withOutput(t *testing.T, s *Store, id string, n int) {
	t.Helper()
	c, random := storetest.New(storetest.Noted(id, task.Running)), rand.NewChaCha8([32]byte{})
	for i := range n {
		c.Notes = append(c.Notes, task.Note{Name: fmt.Sprintf("o%05d", i), Body: make([]byte, 1000)})
		_, _ = random.Read(c.Notes[i].Body) // it never fails
	}
	storetest.Write(t, s, c)
}

func failure(id string) task.Change {
	r := storetest.Noted(id, task.Failed)
	r.ForgetAt = time.Now().Add(time.Hour)
	return storetest.Later(r, task.Running)
}

func wantNoteCount(t *testing.T, s *Store, id string, want int) {
	t.Helper()
	if found, err := s.Notes(t.Context(), task.NoteQuery{TaskIDs: []string{id}}); err != nil || len(found[id]) != want {
		t.Errorf("task %s has %d notes, want %d; error %v", id, len(found[id]), want, err)
	}
}

func TestNotes_TenTimesTheOutput_EndingRetryingAndAPageCostTheSame(t *testing.T) {
	testkit.Long(t)
	url := database(t)
	s := open(t, url, "a")
	var rows []int
	for _, n := range []int{300, 3000} {
		id := fmt.Sprint("t", n)
		withOutput(t, s, id, n)
		rows = append(rows, rowsOf(plans(t, url, s, func() {
			storetest.Write(t, s, failure(id))
			found, err := s.Notes(t.Context(), task.NoteQuery{TaskIDs: []string{id}, From: "o00100", Bytes: 10_000})
			if err != nil || len(found[id]) != 10 {
				t.Errorf("a page has %d notes; error %v", len(found[id]), err)
			}
			storetest.Write(t, s, storetest.Later(storetest.Noted(id, task.Queued), task.Failed))
		})))
		wantNoteCount(t, s, id, n)
	}
	if t.Log("rows:", rows); rows[0] == 0 || rows[1] > rows[0]*5/4 {
		t.Errorf("the server has handled %d rows, and then %d", rows[0], rows[1])
	}
}

func TestNotes_TooLargeToFold_LastAsLongAsTheirTask(t *testing.T) {
	t.Parallel()
	url := database(t)
	s := open(t, url, "a")
	for id, n := range map[string]int{"deleted": 20, "deleted-by-older": 20, "reused": 20, "lapsed": orphanStep + 1} {
		withOutput(t, s, id, n)
		storetest.Write(t, s, failure(id))
	}
	storetest.Write(t, s, task.Change{Forget: "deleted", Was: task.Failed}, task.Change{Forget: "reused", Unfinished: true})
	wantNoteCount(t, s, "deleted", 0)
	execute(t, url, "DELETE FROM reparto.outcome WHERE id = 'deleted-by-older'")
	wantNoteCount(t, s, "deleted-by-older", 0)
	execute(t, url, "DELETE FROM reparto.note n WHERE NOT EXISTS (SELECT FROM reparto.task t WHERE t.id = n.task)") // the sweep of 0.3.0
	if err := s.sweepNotes(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantNoteCount(t, s, "reused", 20)

	if err := s.partition(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	withOutput(t, s, "reused", 1)
	if err := s.sweepNotes(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantNoteCount(t, s, "reused", 1)
	wantNoteCount(t, s, "lapsed", 0)
}

func TestWrite_EndingsOfAllKindsTogether_KeepTheirNotes(t *testing.T) {
	t.Parallel()
	s := open(t, database(t), "a")
	notes := map[string]int{"none": 0, "small": 2, "large": 20, "changed": 1}
	for id, n := range notes {
		withOutput(t, s, id, n)
	}
	storetest.Write(t, s, storetest.New(storetest.Small("plain", task.Running)))
	notes["plain"], notes["changed"] = 0, 2
	for range 2 { // as after a Write whose answer was lost
		storetest.Write(t, s, failure("none"), failure("small"), failure("large"), storetest.WithNotes(failure("changed"), "n1", "one"),
			storetest.Later(storetest.Small("plain", task.Succeeded), task.Running))
		var rows int
		if err := s.reads.QueryRow(t.Context(), "SELECT count(*) FROM reparto.note").Scan(&rows); err != nil || rows != notes["large"] {
			t.Errorf("%d notes are not folded, want only those of the large task; error %v", rows, err)
		}
		if err := s.sweepNotes(t.Context()); err != nil {
			t.Fatal(err)
		}
		for id, n := range notes {
			wantNoteCount(t, s, id, n)
		}
	}
}
