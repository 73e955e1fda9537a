package postgres

import (
	"fmt"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
	"reparto/internal/wire/portion"
)

// cancelAbove makes the server cancel each statement of this kind that changes more than so many rows of a table, as
// its statement_timeout would on a slow disk.
func cancelAbove(t *testing.T, url, kind, table string, most int) {
	t.Helper()
	rows := map[string]string{"INSERT": "NEW", "UPDATE": "NEW", "DELETE": "OLD"}[kind]
	execute(t, url, fmt.Sprintf(`CREATE OR REPLACE FUNCTION public.slow() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
	IF (SELECT count(*) FROM changed) > %d THEN RAISE query_canceled; END IF; RETURN NULL; END$$`, most))
	execute(t, url, fmt.Sprintf(`CREATE TRIGGER slow_%s AFTER %[1]s ON reparto.%s REFERENCING %s TABLE AS changed
	EXECUTE FUNCTION public.slow()`, kind, table, rows))
}

func wantEmpty(t *testing.T, s *Store, table string) {
	t.Helper()
	var n int
	if err := s.reads.QueryRow(t.Context(), "SELECT count(*) FROM reparto."+table).Scan(&n); err != nil || n > 0 {
		t.Errorf("%d rows are left in %s, error %v", n, table, err)
	}
}

func TestWrite_ServerCancelsIt_IsATimeout(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := database(t)
	s := open(t, url, "a")
	cancelAbove(t, url, "INSERT", "task", 100)
	var changes []task.Change
	for i := range 101 {
		changes = append(changes, task.Change{New: true, Record: &task.Record{
			Task: task.Task{ID: fmt.Sprint("t", i), Function: "f", Key: "k", Durable: &task.Durable{}}, State: task.Queued,
		}})
	}
	if _, err := s.Write(t.Context(), changes); !portion.TimedOut(err) {
		t.Errorf("the error is %v, want a timeout", err)
	}
	storetest.Write(t, s, changes[:100]...)
}

// All outcomes have the same time, as after many tasks have expired at one moment.
func TestMaintenance_LargeStatementsAreCancelled_DeletesAllInSmallOnes(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := database(t)
	s := open(t, url, "a")
	var changes []task.Change
	old := time.Now().AddDate(-1, 0, 0)
	for i := range 300 {
		r := storetest.Full(fmt.Sprint("t", i), task.Succeeded)
		r.ForgetAt = old
		changes = append(changes, storetest.New(r))
	}
	storetest.Write(t, s, changes...)
	execute(t, url, "INSERT INTO reparto.note (task, name, body) SELECT 'gone' || n % 7, n, '' FROM generate_series(1, 300) n")
	cancelAbove(t, url, "DELETE", "outcome_rest", 100)
	cancelAbove(t, url, "DELETE", "note", 100)
	if err := s.deleteOutcomes(t.Context()); err != nil {
		t.Error(err)
	}
	if err := s.sweepNotes(t.Context()); err != nil {
		t.Error(err)
	}
	wantEmpty(t, s, "outcome")
	wantEmpty(t, s, "note")
}

func TestMail_LargeStatementsTimeOut_AllIsReadAndDeletedInSmallOnes(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := database(t)
	s := open(t, url, "a")
	received(t, s)
	messages := make([]task.Message, 600)
	for i := range messages {
		messages[i].Journal = s.own
	}
	if err := s.Send(t.Context(), messages); err != nil {
		t.Fatal(err)
	}
	cancelAbove(t, url, "DELETE", "mail", 100)
	s.mailRead.Note(mailPage, s.o.Lease, timeoutError{errClosed})
	for left, failures := len(messages), 0; left > 0; {
		var ids []uint64
		for _, m := range received(t, s).Messages {
			ids = append(ids, m.ID)
		}
		if failures == 0 && len(ids) != mailPage/4 {
			t.Fatalf("%d messages were read after a timeout, want %d", len(ids), mailPage/4)
		}
		if err := s.Done(t.Context(), ids); err != nil {
			failures++
		}
		if failures > 5 {
			t.Fatal("the messages are never deleted")
		}
		if err := s.reads.QueryRow(t.Context(), "SELECT count(*) FROM reparto.mail").Scan(&left); err != nil {
			t.Fatal(err)
		}
	}
}

func TestWrite_AllStepsOfALongRun_ChangeInSmallerStatements(t *testing.T) {
	t.Parallel()
	url := database(t)
	s := open(t, url, "a")
	cancelAbove(t, url, "INSERT", "note", notesPerStatement)
	cancelAbove(t, url, "DELETE", "note", notesPerStatement)
	saved := storetest.New(storetest.Noted("run", task.Running))
	dropped := storetest.Later(storetest.Noted("run", task.Queued), task.Running)
	for i := range 2*notesPerStatement + 1 {
		name := fmt.Sprint("n", i)
		saved.Notes = append(saved.Notes, task.Note{Name: name, Body: []byte("value")})
		dropped.Notes = append(dropped.Notes, task.Note{Name: name})
	}
	storetest.Write(t, s, saved)
	found, err := s.Notes(t.Context(), task.NoteQuery{TaskIDs: []string{"run"}})
	if err != nil || len(found["run"]) != len(saved.Notes) {
		t.Errorf("%d of %d notes are stored, error %v", len(found["run"]), len(saved.Notes), err)
	}
	storetest.Write(t, s, dropped)
	wantEmpty(t, s, "note")
}

func TestMergeJournals_AfterATimeout_MovesAPart(t *testing.T) {
	t.Parallel()
	url := database(t)
	s, stopped := open(t, url, "a"), open(t, url, "b")
	ids := []string{"t1", "t2", "t3"}
	for _, id := range ids {
		storetest.Write(t, stopped, storetest.New(storetest.Full(id, task.Queued)))
	}
	if err := stopped.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	source := func() task.JournalInfo {
		all, err := s.Beat(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return all[len(all)-1]
	}
	from := source()
	if adopted, err := s.Adopt(t.Context(), from); !adopted || err != nil {
		t.Fatalf("adopted: %v, error %v", adopted, err)
	}
	storetest.WantShelves(t, s, nil) // only a journal whose cold tasks are counted is merged
	cancelAbove(t, url, "UPDATE", "task", 2)

	m := task.Merge{Into: s.own, From: map[uint32][]string{from.ID: ids}}
	if _, err := s.MergeJournals(t.Context(), m); !portion.TimedOut(err) {
		t.Fatalf("the error is %v, want a timeout", err)
	}
	m.From[from.ID], m.Partial = ids[:2], from.ID
	if moved, err := s.MergeJournals(t.Context(), m); moved != 2 || err != nil {
		t.Errorf("%d tasks have moved, want 2; error %v", moved, err)
	}
	if source().Tasks == 0 {
		t.Error("the journal that keeps a task counts as empty")
	}
}
