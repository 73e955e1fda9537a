package repartotest_test

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"reparto/client"
	"reparto/repartotest"
	"reparto/worker"
)

// startStreaming starts a worker whose function "f" is h, and whose function "echo" returns its payload.
func startStreaming(t *testing.T, h worker.Handler) *client.Client {
	b := repartotest.Start(t)
	echo := func(_ context.Context, task worker.Task) ([]byte, error) { return task.Payload, nil }
	b.Work(worker.Handlers{"f": h, "echo": echo}, worker.Options{Slots: 2})
	return b.Client(client.WithMaxInFlight(1))
}

func TestStream_Handler_EachPieceArrivesBeforeTheNextIsEmitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seen := make(chan struct{})
		c := startStreaming(t, func(ctx context.Context, task worker.Task) ([]byte, error) {
			for _, b := range task.Payload {
				worker.Log(ctx, "no piece")
				if err := worker.Emit(ctx, []byte{b}); err != nil {
					return nil, err
				}
				<-seen
			}
			return []byte("done"), nil
		})
		s, began := c.Stream(t.Context(), client.Task{Function: "f", Payload: []byte("año")}), time.Now()
		var got []byte
		for piece, err := range s.Pieces() {
			if err != nil || len(piece) != 1 {
				t.Fatal(piece, err)
			}
			got = append(got, piece...)
			seen <- struct{}{}
		}
		out, err := s.Result()
		if string(got) != "año" || string(out.Result) != "done" || out.Attempt != 1 || err != nil {
			t.Errorf("pieces %q, outcome %+v, error %v", got, out, err)
		}
		if waited := time.Since(began); waited > 100*time.Millisecond { // of the test's clock
			t.Errorf("the call has waited for a timer of %v, such as that of an acknowledgement", waited)
		}
	})
}

func TestStream_HandlerAsksForRetry_GetsOneOnlyBeforeAPiece(t *testing.T) {
	var attempts atomic.Int32
	c := startStreaming(t, func(ctx context.Context, _ worker.Task) ([]byte, error) {
		if attempts.Add(1) > 1 {
			_ = worker.Emit(ctx, []byte("a"))
		}
		return nil, worker.Retry(errors.New("busy"), time.Millisecond)
	})
	var pieces string
	var last error
	for piece, err := range c.Stream(t.Context(), client.Task{Function: "f", MaxAttempts: 5, Idempotent: true}).Pieces() {
		pieces, last = pieces+string(piece), err
	}
	if failed, ok := errors.AsType[*client.TaskError](last); !ok || failed.Attempt != 2 || pieces != "a" || attempts.Load() != 2 {
		t.Errorf("pieces %q and %v after %d attempts", pieces, last, attempts.Load())
	}
}

func TestStream_StalledLoop_SlowsOnlyItsHandlerAndCancelsItOnLeaving(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var emitted atomic.Int64
		ended := make(chan error, 1)
		c := startStreaming(t, func(ctx context.Context, _ worker.Task) ([]byte, error) {
			for range 4096 {
				if err := worker.Emit(ctx, bytes.Repeat([]byte("x"), worker.MaxEmit)); err != nil {
					ended <- err
					return nil, err
				}
				emitted.Add(worker.MaxEmit)
			}
			close(ended)
			return nil, nil
		})
		for _, err := range c.Stream(t.Context(), client.Task{Function: "f"}).Pieces() {
			time.Sleep(10 * time.Second)
			if err != nil || emitted.Load() > 4<<20 {
				t.Errorf("the handler is %d bytes ahead of the loop; error: %v", emitted.Load(), err)
			}
			if out, err := c.Submit(t.Context(), client.Task{Function: "echo", Payload: []byte("hi")}); string(out.Result) != "hi" {
				t.Errorf("a call beside the stalled stream: %v", err)
			}
			break
		}
		if err := <-ended; err == nil {
			t.Error("the handler was not cancelled")
		}
	})
}
