package bench

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"reparto/client"
)

// runCallbacks is runClient for SubmitFunc: each outcome's callback submits the next task. It
// measures no latencies.
func runCallbacks(ctx context.Context, conn *grpc.ClientConn, c config, say func(string, any)) error {
	sdk := client.New(conn)
	defer sdk.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var (
		started, answered atomic.Int64
		stopped           atomic.Bool
		chains            sync.WaitGroup
		done              func(client.Outcome, error)
	)
	next := func() {
		if stopped.Load() || ctx.Err() != nil || c.Tasks > 0 && started.Add(1) > int64(c.Tasks) {
			chains.Done()
			return
		}
		sdk.SubmitNext(ctx, client.Task{Function: function, Payload: payload}, done)
	}
	done = func(_ client.Outcome, err error) {
		if err != nil {
			cancel(err)
		}
		answered.Add(1)
		next()
	}
	say("go", nil)
	began := time.Now()
	chains.Add(c.InFlight)
	for range c.InFlight {
		next()
	}
	if c.Tasks == 0 {
		sleep(ctx, time.Duration(c.Window)*time.Millisecond)
		stopped.Store(true)
	}
	chains.Wait()
	if err := context.Cause(ctx); err != nil {
		return err
	}
	say("report", report{Rate: float64(answered.Load()) / time.Since(began).Seconds(), Tasks: uint64(answered.Load())})
	return nil
}
