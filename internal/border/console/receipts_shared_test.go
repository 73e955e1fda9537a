package console

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

func openReceipts(t *testing.T) (sharedReceipts, *dispatch.Dispatcher) {
	t.Helper()
	d, err := dispatch.Open(dispatch.Options{Store: memory.New()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	return sharedReceipts{d}, d
}

func leadsTo(next string) func() (outcome, error) {
	return func() (outcome, error) { return outcome{next, notice{"done", true}}, nil }
}

func TestSharedReceipts_CopyComesDuringTheOriginal_ActsOnlyIfThatFailsOrHangs(t *testing.T) {
	for name, c := range map[string]struct {
		takes   time.Duration
		failure error
		want    string
	}{
		"succeeds": {time.Second, nil, "original"},
		"fails":    {time.Second, errors.New("refused"), "copy"},
		"hangs":    {2 * originalTime, nil, "copy"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, _ := openReceipts(t)
				ended := make(chan error)
				go func() {
					_, err := s.once(t.Context(), formID{1}, func() (outcome, error) {
						time.Sleep(c.takes)
						return outcome{"original", notice{"done", true}}, c.failure
					})
					ended <- err
				}()
				synctest.Wait()
				got, err := s.once(t.Context(), formID{1}, leadsTo("copy"))
				if err != nil || got != (outcome{c.want, notice{"done", true}}) {
					t.Errorf("the copy gets %+v, %v", got, err)
				}
				if err := <-ended; !errors.Is(err, c.failure) {
					t.Errorf("the original gets %v", err)
				}
			})
		})
	}
}

func TestSharedReceipts_OldOnes_AreDeletedByLaterForms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, d := openReceipts(t)
		for _, id := range []formID{{3}, {2}, {1}} {
			time.Sleep(receiptAge * 2 / 3)
			if _, err := s.once(t.Context(), id, leadsTo("page")); err != nil {
				t.Fatal(err)
			}
		}
		kept, err := d.ReadSettings(t.Context(), task.SettingRange{Kind: task.ConsoleReceipt, Limit: 10})
		if err != nil || len(kept) != 2 {
			t.Errorf("the store has %d receipts: %v", len(kept), err)
		}
	})
}

func TestSharedReceipts_StoreFails_FormStillActs(t *testing.T) {
	s, d := openReceipts(t)
	d.Close()
	if got, err := s.once(t.Context(), formID{1}, leadsTo("page")); err != nil || got.next != "page" {
		t.Errorf("got %+v, %v", got, err)
	}
}
