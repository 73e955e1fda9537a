package postgres

import (
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

// endingFor returns the change that stores a finished task whose callback is for a journal.
func endingFor(id string, journal uint32) task.Change {
	r := storetest.Small(id, task.Cancelled)
	r.Durable = &task.Durable{OnFinish: &task.Callback{Function: "f", MaxAttempts: 1, TTL: time.Hour, TaskID: task.CallbackID(id, "")}}
	r.Outcome, r.Finished = task.Outcome{State: task.Cancelled}, storetest.Epoch
	callback := r.CallbackTask()
	callback.Journal.ID = journal
	return task.Change{Record: r, Was: task.Queued, Callback: callback}
}

func TestWrite_UnnumberedCallback_GoesToItsJournalOnce(t *testing.T) {
	t.Parallel()
	url := database(t)
	a, home := open(t, url, "a"), open(t, url, "home")
	c := endingFor("t", home.own)
	storetest.Write(t, a, storetest.New(storetest.Small("t", task.Queued)))
	storetest.Write(t, a, c)
	in, err := home.Receive(t.Context())
	if m := in.Messages; err != nil || len(m) != 1 || m[0].Kind != task.CallbackStored || string(m[0].Body) != c.Callback.ID {
		t.Fatalf("the home has received %+v, %v", in, err)
	}
	r, err := home.Get(t.Context(), c.Callback.ID)
	if err != nil || r == nil || !r.Unnumbered() || r.Journal.ID != home.own {
		t.Fatalf("%+v, %v", r, err)
	}
	r.Seq = 7
	for _, state := range []task.State{task.Running, task.Succeeded} {
		was := r.State
		r.State, r.ForgetAt = state, time.Now().Add(time.Hour)
		storetest.Write(t, home, storetest.Later(r, was))
		storetest.Write(t, a, c) // as after a Write whose answer was lost
		if got, err := a.GetMany(t.Context(), []string{r.ID}); err != nil || len(got) != 1 || got[0].State != state {
			t.Errorf("after a repeated Write: %+v, %v, want one task that is %v", got, err, state)
		}
	}
}

func TestWrite_CallbackForADeletedJournal_StaysWithTheWriter(t *testing.T) {
	t.Parallel()
	a := open(t, database(t), "a")
	storetest.Write(t, a, storetest.New(storetest.Small("t", task.Queued)))
	storetest.Write(t, a, endingFor("t", 99))
	if in, err := a.Receive(t.Context()); err != nil || len(in.Messages) != 1 || in.Messages[0].Journal != a.own {
		t.Errorf("%+v, %v", in, err)
	}
}

func TestBeat_EmptyJournalIsAHome_KeepsIt(t *testing.T) {
	t.Parallel()
	url := database(t)
	a, b := open(t, url, "a"), open(t, url, "b")
	storetest.Write(t, a, task.Change{Swap: &task.Swap{Kind: task.Home, Name: "f", To: task.HomeBody(a.own)}})
	journal := journalOf(t, a, b)
	crash(t, a)
	adopt(t, b, journal)
	if dropped, err := b.deleteJournals(t.Context(), []int32{int32(journal.ID)}); err != nil || len(dropped) > 0 {
		t.Errorf("deleted %v, %v", dropped, err)
	}
	storetest.Write(t, b, task.Change{Swap: &task.Swap{Kind: task.Home, Name: "f", From: task.HomeBody(journal.ID)}})
	if dropped, err := b.deleteJournals(t.Context(), []int32{int32(journal.ID)}); err != nil || len(dropped) != 1 {
		t.Errorf("without the home: deleted %v, %v", dropped, err)
	}
}

func TestReceive_MailKeepsComing_StillReportsSettings(t *testing.T) {
	t.Parallel()
	url := database(t)
	a, b := open(t, url, "a"), open(t, url, "b")
	if err := a.Send(t.Context(), []task.Message{{Journal: b.own, Kind: 1}}); err != nil {
		t.Fatal(err)
	}
	receive := func() bool { // the message is never done
		in, err := b.Receive(t.Context())
		return err == nil && in.Settings
	}
	receive() // a new connection reports a change
	storetest.Write(t, a, task.Change{Setting: &task.Setting{Kind: task.PausedFunction, Name: "f"}})
	testkit.Eventually(t, "the change is reported", receive)
}
