package client

import (
	"context"
	"reflect"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

// Without a connection, cancelled calls must not accumulate in memory.
func TestSubmit_CancelledWithoutConnection_UsesNoMemory(t *testing.T) {
	b := newBalancer(t)
	b.limits = nil
	c := newTestClient(t, b)
	for range 20000 {
		ctx, cancel := context.WithCancel(t.Context())
		c.SubmitFunc(ctx, Task{Function: "f"}, func(Outcome, error) {})
		cancel()
	}
	testkit.Eventually(t, "given up", func() bool { c.mu.Lock(); defer c.mu.Unlock(); return c.inFlight.limiter.Unfinished() == 0 })
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.inFlight.pending) > 4096 {
		t.Errorf("%d are kept", len(c.inFlight.pending))
	}
}

// The free list is bounded, and its calls hold no references to tasks.
func TestCalls_FreeList_IsBoundedAndEmpty(t *testing.T) {
	b := newBalancer(t)
	c := newTestClient(t, b)
	done := ends(t.Context(), c, 2*maxSpare)
	s := b.stream()
	for _, task := range s.tasks(2 * maxSpare) {
		s.answer(&pb.StreamOutcome{Number: task.GetNumber(), Result: []byte("r")})
	}
	for range 2 * maxSpare {
		if e := wait(t, done); e.err != nil {
			t.Fatal(e.err)
		}
	}
	testkit.Eventually(t, "all are told", func() bool { c.mu.Lock(); defer c.mu.Unlock(); return c.inFlight.limiter.Calling() == 0 })
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.callbacks.spares) != maxSpare {
		t.Errorf("%d are kept, want %d", len(c.callbacks.spares), maxSpare)
	}
	for _, k := range c.callbacks.spares {
		if !reflect.ValueOf(k).Elem().IsZero() {
			t.Fatalf("kept %+v", k)
		}
	}
}
