package link

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/account"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// stepCodec reads each request as the value of one step, and answers with the text of the error.
type stepCodec struct{}

func (stepCodec) DecodeSave(request, _ []byte) (dispatch.Save, error) {
	switch string(request) {
	case "":
		return dispatch.Save{Number: 1}, nil
	case "unreadable":
		return dispatch.Save{}, errors.New("refused")
	}
	return dispatch.Save{Number: 1, Steps: []task.Step{{Name: "step", Kind: task.PlainStep, Value: request}}}, nil
}

func (stepCodec) EncodeEmptySave(uint32) []byte { return nil }

func (stepCodec) EncodeSaved(s dispatch.Saved) []byte { return fmt.Append(nil, s.Err) }

// stepWorker is a session that knows saves.
type stepWorker struct {
	dispatch.Session
	t *testing.T
}

func (b *node) stepWorker(t *testing.T, claims ...dispatch.Claim) stepWorker {
	t.Helper()
	ses, err := b.Attach(dispatch.Registration{WorkerID: "w", Slots: 1, Functions: []string{"f"}, Saves: true, Running: claims})
	if err != nil {
		t.Fatal(err)
	}
	return stepWorker{ses, t}
}

// next returns the next frame with an assignment or the answer to a save.
func (w stepWorker) next() (f dispatch.Frame) {
	w.t.Helper()
	for end := time.Now().Add(5 * time.Minute); len(f.Assign)+len(f.Saved) == 0; w.Heard() {
		if err := w.Next(&f); err != nil || time.Now().After(end) {
			w.t.Fatalf("no frame: %v", err)
		}
	}
	return f
}

func (w stepWorker) save(a dispatch.Assignment) {
	w.Saves([]dispatch.Save{{Token: a.Token, Number: 1, Encode: func() (_, _ []byte) { return []byte("value"), nil }}})
}

func (w stepWorker) wantSaved() {
	w.t.Helper()
	if got := w.next().Saved; len(got) != 1 || string(got[0].Encoded) != "<nil>" {
		w.t.Fatalf("the answers are %+v", got)
	}
}

func (b *node) wantNoOpenSaves(t *testing.T) {
	t.Helper()
	if held := b.Account().Usage()[account.Calls]; held != 0 {
		t.Errorf("saves still hold %d bytes", held)
	}
}

func TestSaves_WorkerReconnects_GetsTheAnswerAndThenTheStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a := start(t, n, "a", dispatch.Options{Store: memory.New()}, Options{Saves: stepCodec{}})
		b, c := start(t, n, "b", dispatch.Options{}, Options{}), start(t, n, "c", dispatch.Options{}, Options{})
		a.enqueue(t, "t")
		w := b.stepWorker(t)
		first := w.next().Assign[0]
		n.disturb(func(_, _ string, m *linkpb.Message) fate { return fate{lose: len(m.GetAssign().GetSaved()) > 0} })
		w.save(first)
		w.Detach(dispatch.ErrBroken)
		w = b.stepWorker(t, dispatch.Claim{TaskID: "t", Attempt: 1, Token: first.Token})
		w.save(first)
		meet()
		n.disturb(nil)
		w.wantSaved()
		b.wantNoOpenSaves(t)

		// A peer of an older version offers no saves, like one with only older workers.
		old := c.work(t, "old", 1, nil, "f")
		w.Detach(dispatch.ErrGone)
		meet()
		if got := c.stepWorker(t).next().Assign[0]; old.count() > 0 || len(got.Steps) != 1 || string(got.Steps[0].Value) != "value" || !got.TakesSaves {
			t.Errorf("the older worker has %d tasks, and the newer one %+v", old.count(), got)
		}
	})
}

func TestSaves_OwnerDies_TheAdopterAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, shared := newNetwork(), memory.New()
		a, b := startMember(t, n, "a", shared), startMember(t, n, "b", shared.Share())
		a.enqueue(t, "t")
		w := b.stepWorker(t)
		assigned := w.next().Assign[0]
		a.kill()
		w.save(assigned)
		w.wantSaved()
		if r, err := b.Task(t.Context(), "t"); err != nil || !r.HasSaves || len(r.Attempts) != 1 {
			t.Errorf("%+v, %v", r, err)
		}
	})
}

func TestSaves_OwnerDiesWithoutAnAdopter_AreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{Store: memory.New()}, Options{Saves: stepCodec{}}), start(t, n, "b", dispatch.Options{}, Options{})
		a.enqueue(t, "t")
		w := b.stepWorker(t)
		assigned := w.next().Assign[0]
		a.kill()
		w.save(assigned)
		if got := w.next().Saved[0]; !errors.Is(got.Err, errEnded) {
			t.Errorf("the answer is %+v", got)
		}
		b.wantNoOpenSaves(t)
	})
}

func TestJournal_WorkerAtAPeer_ChangesItAndGetsItBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a := start(t, n, "a", dispatch.Options{Store: memory.New()}, Options{Saves: stepCodec{}})
		w := start(t, n, "b", dispatch.Options{}, Options{}).stepWorker(t)
		a.enqueue(t, "t")
		assigned := w.next().Assign[0]
		for _, step := range []struct {
			change task.JournalChange
			want   string
		}{
			{task.JournalChange{Record: []byte("one")}, "[one]"},
			{task.JournalChange{Record: []byte("two")}, "[one two]"},
			{task.JournalChange{Record: []byte("three"), Replace: true}, "[three]"},
			{task.JournalChange{Replace: true}, "[]"},
		} {
			givenBack := &task.Failure{Reason: task.ReasonCancelled, Retry: true}
			w.Results([]dispatch.Result{{TaskID: "t", Token: assigned.Token, Failure: givenBack, Journal: step.change}})
			assigned = w.next().Assign[0]
			if got := fmt.Sprintf("%s", assigned.Journal); got != step.want {
				t.Fatalf("the journal is %s, want %s", got, step.want)
			}
		}
	})
}
