package outbox

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

func TestReady_RoundWaitsForAConnection_FailsBeforeTheRoundDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lent := make(chan struct{})
		lend := func(context.Context, func(context.Context, *pgx.Conn) error) error {
			<-lent
			return nil
		}
		r := NewRelay(nil, Options{Lend: lend, Poll: time.Minute, Log: slog.New(slog.DiscardHandler)})
		go r.Run(t.Context())
		time.Sleep(longRound + time.Second)
		if err := r.Ready(); !errors.Is(err, errLongRound) {
			t.Errorf("during the wait: %v", err)
		}
		close(lent)
		for range 10 {
			time.Sleep(longRound + time.Second)
			if err := r.Ready(); err != nil {
				t.Errorf("between two rounds: %v", err)
			}
		}
	})
}

func TestStoreOutage_Answers_OnlyALastingFailureOfTheStoreCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failed := &pb.Enqueued{Error: &pb.Error{Reason: string(reason.StoreUnavailable)}}
		full := &pb.Enqueued{Error: &pb.Error{Reason: string(reason.QueueFull)}}
		stored, apart := &pb.Enqueued{}, &pb.Enqueued{SendApart: true}
		var outage storeOutage
		for i, step := range []struct {
			takes   time.Duration
			results []*pb.Enqueued
			stuck   bool
		}{
			{longOutage, []*pb.Enqueued{full}, false},
			{longOutage / 2, []*pb.Enqueued{failed}, false},
			{longOutage / 2, []*pb.Enqueued{apart, failed}, true},
			{usualDelay, nil, true},
			{0, []*pb.Enqueued{failed, stored}, false},
			{sendTimeout, []*pb.Enqueued{failed}, true},
			// An outage also ends by itself: a minute after the last failed request, the store counts as healthy. This
			// matters when a different relay empties the outbox, since this relay then has nothing left to send that
			// could show that the store works again.
			{time.Minute, nil, false},
			{0, []*pb.Enqueued{failed}, false},
		} {
			sent := time.Now()
			time.Sleep(step.takes)
			outage.note(sent, step.results)
			if err := outage.err(); (err != nil) != step.stuck {
				t.Errorf("step %d: got %v", i, err)
			}
		}
	})
}
