package worker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/internal/wire/relay"
)

func TestRelayedCall_WorkerStops_EndsWhenItIsAsOldAsTheDrainTimeout(t *testing.T) {
	for _, c := range []struct{ drainTimeout, ageAtStop, want time.Duration }{
		{time.Minute, time.Hour, 0},
		{time.Minute, 10 * time.Second, 50 * time.Second},
		{0, time.Hour, 0},
		{0, 0, defaultRelayDrain},
	} {
		synctest.Test(t, func(t *testing.T) {
			stopping := make(chan struct{})
			j := &job{pool: &pool{stopping: stopping, drainTimeout: c.drainTimeout}}
			j.pool.relays.Store(relay.NewMux(relay.Options{Wake: func() {}}))
			call := j.openRelay(t.Context())
			defer call.close()
			time.Sleep(c.ageAtStop)
			if err := context.Cause(call.ctx); err != nil {
				t.Fatalf("%+v: the call has ended before the stop: %v", c, err)
			}
			close(stopping)
			stopped := time.Now()
			var err error
			for err == nil { // until it waits for credit
				err = call.Send(relay.Data, make([]byte, relay.MaxFrame))
			}
			if took := time.Since(stopped); took != c.want || status.Code(brokenRelay(err)) != codes.Unavailable {
				t.Errorf("%+v: the call has ended after %v with %v", c, took, err)
			}
		})
	}
}
