package postgres

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// backUp copies the rows of a database. The returned function puts them back.
func backUp(t *testing.T, url string) (restore func()) {
	t.Helper()
	var back string
	for _, table := range []string{"journal", "task", "setting"} {
		execute(t, url, fmt.Sprintf("CREATE TABLE public.%s AS TABLE reparto.%[1]s", table))
		back += fmt.Sprintf("DELETE FROM reparto.%s; INSERT INTO reparto.%[1]s OVERRIDING SYSTEM VALUE TABLE public.%[1]s;", table)
	}
	return func() { execute(t, url, back) }
}

func tryWrite(t *testing.T, s *Store, id string) error {
	t.Helper()
	_, err := s.Write(t.Context(), []task.Change{storetest.New(storetest.Full(id, task.Queued))})
	return err
}

func TestWrite_DatabaseLacksEarlierWrites_StoresNothing(t *testing.T) {
	t.Parallel()
	for _, lost := range []int{1, writesPerName + 1} {
		t.Run(fmt.Sprint(lost), func(t *testing.T) {
			t.Parallel()
			url := database(t)
			s := open(t, url, "a")
			storetest.Write(t, s, storetest.New(storetest.Full("kept", task.Queued)))
			restore := backUp(t, url)
			for i := range lost {
				storetest.Write(t, s, storetest.New(storetest.Full(fmt.Sprint("lost", i), task.Queued)))
			}
			restore()
			if err := tryWrite(t, s, "later"); !errors.Is(err, task.ErrWentBack) {
				t.Fatalf("Write: %v, want ErrWentBack", err)
			}
			if _, err := s.Beat(t.Context()); !errors.Is(err, task.ErrWentBack) {
				t.Errorf("Beat: %v, want ErrWentBack", err)
			}
			closeStore(t, s)
			next := open(t, url, "a")
			if page, _, err := next.Load(t.Context(), task.Page{Limit: 10}); err != nil || len(page) != 1 || page[0].ID != "kept" {
				t.Errorf("the next store of the name has %v, %v", page, err)
			}
			if n := count(t, next, "setting"); n != maxLanes {
				t.Errorf("there are %d counts of writes, want those of the running store", n)
			}
		})
	}
}

func TestWrite_DatabaseLacksOnlyChecksAndBeats_GoesOn(t *testing.T) {
	t.Parallel()
	url := database(t)
	s, other := open(t, url, "a"), open(t, url, "b")
	storetest.Write(t, s, storetest.New(storetest.Full("kept", task.Queued)))
	restore := backUp(t, url)
	storetest.Write(t, other, storetest.New(storetest.Full("lost", task.Queued)))
	for range writesPerName + 1 {
		storetest.Write(t, s)
	}
	if _, err := s.Beat(t.Context()); err != nil {
		t.Fatal(err)
	}
	restore()
	if err := tryWrite(t, s, "later"); err != nil {
		t.Errorf("the store that has lost nothing: %v", err)
	}
	if _, err := other.Write(t.Context(), nil); !errors.Is(err, task.ErrWentBack) {
		t.Errorf("a check of the other store: %v, want ErrWentBack", err)
	}
}

// The journal has the expected epoch again, so the epoch alone would let both stores write.
func TestWrite_LostAdoptionWasRepeatedByAnother_IsRefused(t *testing.T) {
	t.Parallel()
	url := database(t)
	s, other, stopped := open(t, url, "a"), open(t, url, "b"), open(t, url, "c")
	closeStore(t, stopped)
	released := journalOf(t, stopped, s)
	restore := backUp(t, url)
	adopt(t, s, released)
	restore()
	adopt(t, other, released)
	s.reconnect() // as after a failover
	if err := tryWrite(t, s, "later"); !errors.Is(err, task.ErrWentBack) {
		t.Errorf("Write: %v, want ErrWentBack", err)
	}
}

func TestBeat_DatabaseIsOlderThanTheStore_ReportsThatItWentBack(t *testing.T) {
	t.Parallel()
	url := database(t)
	restore := backUp(t, url)
	s := open(t, url, "a")
	restore()
	if _, err := s.Beat(t.Context()); !errors.Is(err, task.ErrWentBack) {
		t.Errorf("Beat: %v, want ErrWentBack", err)
	}
}

func TestBeat_AdopterHasDeletedTheJournal_IsFencedAndNotBack(t *testing.T) {
	t.Parallel()
	url := database(t)
	s := open(t, url, "a")
	execute(t, url, "DELETE FROM reparto.journal")
	if _, err := s.Beat(t.Context()); !errors.Is(err, task.ErrFenced) || errors.Is(err, task.ErrWentBack) {
		t.Errorf("Beat: %v, want only ErrFenced", err)
	}
}

// The calls have no time limits, and the old primary would be tried for ten minutes.
func TestStore_PrimaryIsSilent_AllConnectionsFollowTheFirst(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	old := servers.NewPostgres(t)
	network, url := relayed(t, old, old.URL("postgres"))
	next := old.Standby(t, "127.0.0.1:"+old.Port)
	first := servers.NewRelay(t, network.Address)
	url = strings.Replace(url, network.Address, first.Address+",127.0.0.1:"+next.Port, 1) + "&connect_timeout=600"
	s := open(t, url, "a")
	defer closeStore(t, s) // before the new primary ends
	storetest.Write(t, s, storetest.New(storetest.Full("before", task.Queued)))
	position := old.Execute(t, "SELECT pg_current_wal_lsn()")
	testkit.Eventually(t, "the standby has everything", func() bool {
		return next.Execute(t, "SELECT pg_last_wal_replay_lsn() >= '"+position+"'") == "t"
	})
	network.Set(servers.Hang)
	next.Promote(t)
	ended := make(chan error, 2)
	go func() {
		_, err := s.Beat(t.Context())
		ended <- err
	}()
	go func() {
		if _, err := s.Write(t.Context(), nil); err != nil { // it may have been on its way
			t.Log(err)
		}
		ended <- tryWrite(t, s, "after")
	}()
	testkit.Eventually(t, "both calls wait for the old primary", func() bool {
		busy, _, _ := s.Connections()
		return busy == 2
	})

	first.Redirect(testkit.FreePort(t)) // one connection gets past the first host
	s.reads.Reset()
	storetest.Want(t, s, "before", storetest.Full("before", task.Queued))
	first.Redirect(network.Address)
	for range 2 {
		if err := testkit.Receive(t, "a call follows to the new primary", ended); err != nil {
			t.Error(err)
		}
	}
	s.reconnect()
	storetest.Want(t, s, "after", storetest.Full("after", task.Queued))
}

func TestDone_ServerHasChangedSinceReceive_FailsAndDeletesNothing(t *testing.T) {
	t.Parallel()
	s := open(t, database(t), "a")
	if err := s.Send(t.Context(), []task.Message{{Journal: s.own, Kind: 1}}); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		changes bool
		left    int
	}{{true, 1}, {false, 0}} {
		in, err := s.Receive(t.Context())
		if err != nil || len(in.Messages) != 1 {
			t.Fatalf("%+v, %v", in, err)
		}
		if step.changes {
			s.mailServer.Store(new("the old primary"))
		}
		if err := s.Done(t.Context(), []uint64{in.Messages[0].ID}); (err != nil) != step.changes || count(t, s, "mail") != step.left {
			t.Fatalf("%+v: %d messages are left, %v", step, count(t, s, "mail"), err)
		}
	}
}
