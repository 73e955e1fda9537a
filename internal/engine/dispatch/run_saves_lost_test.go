package dispatch

import (
	"testing"
	"testing/synctest"
	"time"

	"reparto/gen/reason"
	"reparto/internal/core/task"
	"reparto/internal/engine/account"
)

// A worker does not repeat an answered save. If a crash loses its number, the next save looks like one after lost
// saves, and the steps that are running begin again.
func TestSaves_NothingToSave_AnswerWaitsUntilTheNumberIsStored(t *testing.T) {
	const maxPayload = 1 << 10
	stop := []string{"stop"}
	tooLarge := make([]byte, 2*maxPayload)
	cases := map[string]struct {
		save    Save
		refused bool
		full    bool // other calls have taken all memory
	}{
		"empty, as after reconnecting": {save: Save{}},
		"repeated step":                {save: manySteps(1)},
		"repeated child":               {save: childSave("child", "child")},
		"poll":                         {save: Save{Poll: []task.Suspend{{Signals: stop}}}},
		"wait for a child":             {save: Save{Wait: new(allOf("child"))}},
		"wait for a signal":            {save: Save{Wait: &task.Suspend{Signals: stop}}},
		"receive without a signal":     {save: Save{Receive: &task.Receive{Name: "r", Signals: stop}}},
		"wait for an unknown child":    {save: Save{Wait: new(allOf("unknown"))}, refused: true},
		"step that is too large":       {save: stepSave(task.PlainStep, "large", string(tooLarge)), refused: true},
		"child with a step's name":     {save: childSave("child", "s0"), refused: true},
		"payload that is too large":    {save: Save{BeginAgain: &task.BeginAgain{Payload: tooLarge}}, refused: true},
		"no memory":                    {save: stepSave(task.PlainStep, "new", ""), refused: true, full: true},
		"refused by a peer":            {save: Save{Refusal: task.StepErrorf(reason.InvalidStep, "unreadable")}, refused: true},
	}
	options := Options{MaxPayload: maxPayload}
	options.Balance.MaxMemory = 1 << 20
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			withRun(t, options, func(t *testing.T, w *stepper) {
				w.save(manySteps(1))
				w.start("child")
				synctest.Wait()
				writes := w.store.Writes()
				gate := w.store.Gate()
				opens := time.AfterFunc(time.Second, func() { close(gate) })

				others := w.d.account.Open(account.Calls, "")
				if c.full {
					others.Overdraw(1 << 30)
				}

				_, err := w.try(c.save)

				if opens.Stop() {
					close(gate)
					t.Error("the answer came before the write")
				}
				if (err != nil) != c.refused {
					t.Errorf("got the error %v; want a refusal: %v", err, c.refused)
				}
				synctest.Wait()
				if got := w.store.Writes() - writes; got != 1 && !c.full { // a full memory also abridges the task
					t.Errorf("the save took %d writes, want 1", got)
				}
				others.Release()
				if held := w.d.account.Usage()[account.Calls]; held != 0 {
					t.Errorf("the save still holds %d bytes", held)
				}
				w.restart(Claim{TaskID: w.TaskID, Attempt: w.Attempt, Token: w.Token})
				w.save(stepSave(task.PlainStep, "was running", ""))
			})
		})
	}
}

func TestSaves_FloodWithoutMemory_RefusalsThatWaitAreBounded(t *testing.T) {
	var options Options
	options.Balance.MaxMemory = 1 << 20
	withRun(t, options, func(t *testing.T, w *stepper) {
		others := w.d.account.Open(account.Calls, "")
		others.Overdraw(1 << 30)
		defer close(w.store.Gate())
		flood := make([]Save, 2*MaxOpenSaves)
		for i := range flood {
			flood[i] = Save{Token: w.Token, Number: uint32(i + 1)}
		}

		w.ses.Saves(flood)

		others.Release()
		if held := w.d.account.Usage()[account.Calls]; held != MaxOpenSaves*saveBytes {
			t.Errorf("the refusals hold %d bytes, want %d", held, MaxOpenSaves*saveBytes)
		}
	})
}
