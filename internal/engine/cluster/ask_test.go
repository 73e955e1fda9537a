package cluster

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/engine/mail"
	"reparto/internal/store/memory"
)

var halve = mail.ReleasedTopic[int, int]("halve", mail.InlineJSON)

func serveHalve(c *Cluster) {
	halve.Serve(c.mail, func(_ context.Context, n int) (int, error) {
		if n%2 != 0 {
			return 0, errors.New("odd")
		}
		return n / 2, nil
	})
}

func TestAsk_OneBalancer_ReturnsItsAnswerOrWhyThereIsNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		a, b, without := startBalancer(t, s, Options{}), startBalancer(t, s.Share(), Options{}, serveHalve), startBalancer(t, s.Share(), Options{})
		time.Sleep(3 * time.Second)
		if n, err := halve.Ask(t.Context(), a.c.mail, b.c.ownJournal(), 8); n != 4 || err != nil {
			t.Errorf("8: %d, %v", n, err)
		}
		if _, err := halve.Ask(t.Context(), a.c.mail, b.c.ownJournal(), 7); err == nil || err.Error() != "odd" {
			t.Errorf("7: %v", err)
		}
		if _, err := halve.Ask(t.Context(), a.c.mail, without.c.ownJournal(), 8); !errors.Is(err, mail.ErrTooOld) {
			t.Errorf("without a handler: %v", err)
		}
	})
}

func TestAsk_StopInterruptsTheHandler_TheNextHolderAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		a := startBalancer(t, s, Options{}, serveHalve)
		b := startBalancer(t, s.Share(), Options{}, func(c *Cluster) {
			halve.Serve(c.mail, func(ctx context.Context, _ int) (int, error) {
				<-ctx.Done()
				return 0, ctx.Err()
			})
		})
		time.Sleep(3 * time.Second)
		b.leaveAfter(t, 50*time.Millisecond)
		if n, err := halve.Ask(t.Context(), a.c.mail, b.c.ownJournal(), 8); n != 4 || err != nil {
			t.Errorf("%d, %v", n, err)
		}
	})
}

func TestAskOthers_OneHangs_HasAReplyForEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		a, _, hung := startBalancer(t, s, Options{}), startBalancer(t, s.Share(), Options{}, serveHalve), startBalancer(t, s.Share(), Options{}, serveHalve)
		time.Sleep(3 * time.Second)
		hung.end()
		var answers, missing int
		for _, r := range halve.AskOthers(t.Context(), a.c.mail, 8) {
			if r.Err == nil && r.Answer == 4 {
				answers++
			} else if errors.Is(r.Err, mail.ErrNoAnswer) {
				missing++
			}
		}
		if answers != 1 || missing != 1 {
			t.Errorf("%d answers, %d missing", answers, missing)
		}
	})
}
