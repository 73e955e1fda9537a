package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

func gathered(c *Client) int {
	c.batches.mu.Lock()
	defer c.batches.mu.Unlock()
	return len(c.batches.pending)
}

func reached(t testing.TB, k *fakeDurable, n int) {
	t.Helper()
	testkit.Eventually(t, fmt.Sprint(n, " requests"), func() bool { return len(k.seen()) == n })
}

// The first tasks are sent at once. Tasks that arrive while requests are under way share
// the next requests.
func TestEnqueue_RequestInFlight_LaterTasksShareTheNext(t *testing.T) {
	k := newFakeDurable(t)
	g := newGate(t)
	k.before = g.pass
	c := k.client()
	for n := range minRequests {
		enqueuedLater(t.Context(), c, DurableTask{Function: "f"})
		reached(t, k, n+1)
	}
	results := make(chan []Enqueued, 1)
	go func() { results <- c.EnqueueAll(t.Context(), make([]DurableTask, 500)) }()
	testkit.Eventually(t, "all gathered", func() bool { return gathered(c) == 500 })
	g.open()
	for i, r := range waitFor(t, results) {
		if r.Err != nil || r.ID == "" || r.Existed {
			t.Fatalf("task %d: %+v", i, r)
		}
	}
	if got := k.seen(); !slices.Equal(got, []int{1, 1, 500}) {
		t.Errorf("requests of %v tasks", got)
	}
}

func TestEnqueue_ManyTasks_UseMoreRequests(t *testing.T) {
	k := newFakeDurable(t)
	g := newGate(t)
	k.before = g.pass
	c := k.client()
	results := make(chan []Enqueued, maxRequests+1)
	for n := range cap(results) {
		go func() { results <- c.EnqueueAll(t.Context(), make([]DurableTask, 300)) }()
		reached(t, k, min(n+1, maxRequests))
	}
	testkit.Eventually(t, "the last call waits", func() bool { return gathered(c) == 300 })
	g.open()
	for range cap(results) {
		for _, r := range waitFor(t, results) {
			if r.Err != nil {
				t.Fatal(r.Err)
			}
		}
	}
}

func sorted(s []int) []int { slices.Sort(s); return s }

// The balancer's limit on messages is 16 MiB by default.
func TestEnqueue_LargeTasks_RequestsStaySmall(t *testing.T) {
	k := newFakeDurable(t)
	c := k.client()
	tasks := make([]DurableTask, 5)
	for i := range tasks {
		tasks[i] = DurableTask{Function: "f", Payload: make([]byte, 3<<20)}
	}
	tasks = append(tasks, DurableTask{Function: "f", Payload: make([]byte, 9<<20)})
	for i, r := range c.EnqueueAll(t.Context(), tasks) {
		if r.Err != nil {
			t.Errorf("task %d: %v", i, r.Err)
		}
	}
	if got := sorted(k.seen()); !slices.Equal(got, []int{1, 1, 2, 2}) {
		t.Errorf("requests of %v tasks", got)
	}
}

// A balancer may be configured with a lower limit: a task that is too large must not
// affect the others.
func TestEnqueue_RequestTooLarge_IsHalved(t *testing.T) {
	k := newFakeDurable(t, grpc.MaxRecvMsgSize(2<<20))
	c := k.client()
	tasks := make([]DurableTask, 7)
	for i := range tasks {
		tasks[i] = DurableTask{Function: "f", Payload: make([]byte, 1<<20)}
	}
	tasks[3].Payload = make([]byte, 4<<20)
	for i, r := range c.EnqueueAll(t.Context(), tasks) {
		if i != 3 && r.Err != nil {
			t.Errorf("task %d: %v", i, r.Err)
		}
		if i == 3 {
			if e := wantError(t, r.Err, "PAYLOAD_TOO_LARGE"); e.Code != codes.InvalidArgument || errors.Is(e, ErrFateUnknown) || e.TaskID != r.ID {
				t.Errorf("%+v", e)
			}
		}
	}
}

// A task that was never sent is not at the balancer; the fate of a sent one is unknown.
func TestEnqueue_ContextEnds_SaysWhetherItWasSent(t *testing.T) {
	k := newFakeDurable(t)
	g := newGate(t)
	k.before = g.pass
	c := k.client()
	ctx, cancel := context.WithCancel(t.Context())
	var sent []<-chan Enqueued
	for n := range minRequests {
		sent = append(sent, enqueuedLater(ctx, c, DurableTask{Function: "f"}))
		reached(t, k, n+1)
	}
	waiting := enqueuedLater(ctx, c, DurableTask{Function: "f"})
	testkit.Eventually(t, "gathered", func() bool { return gathered(c) == 1 })
	cancel()
	if r := waitFor(t, waiting); r.ID == "" || !errors.Is(r.Err, context.Canceled) || errors.Is(r.Err, ErrFateUnknown) {
		t.Errorf("not sent: %+v", r)
	}
	for _, s := range sent {
		if r := waitFor(t, s); r.ID == "" || !errors.Is(r.Err, context.Canceled) || !errors.Is(r.Err, ErrFateUnknown) {
			t.Errorf("sent: %+v", r)
		}
	}
	g.open()
	if _, err := c.Enqueue(t.Context(), DurableTask{Function: "f"}); err != nil {
		t.Error(err)
	}
	if got := k.seen(); len(got) != minRequests+1 {
		t.Errorf("requests of %v tasks", got)
	}
}

func TestEnqueue_Close_EndsTasksInFlight(t *testing.T) {
	k := newFakeDurable(t)
	k.before = newGate(t).pass
	c := k.client()
	var sent []<-chan Enqueued
	for n := range minRequests {
		sent = append(sent, enqueuedLater(t.Context(), c, DurableTask{Function: "f"}))
		reached(t, k, n+1)
	}
	waiting := enqueuedLater(t.Context(), c, DurableTask{Function: "f"})
	testkit.Eventually(t, "gathered", func() bool { return gathered(c) == 1 })
	c.Close()
	if e := wantError(t, waitFor(t, waiting).Err, "CLIENT_CLOSED"); errors.Is(e, ErrFateUnknown) {
		t.Error("it was never sent")
	}
	for _, s := range sent {
		if e := wantError(t, waitFor(t, s).Err, "CLIENT_CLOSED"); !errors.Is(e, ErrFateUnknown) {
			t.Error("it had been sent")
		}
	}
	for _, r := range c.EnqueueAll(t.Context(), make([]DurableTask, 2)) {
		wantError(t, r.Err, "CLIENT_CLOSED")
	}
}

// The same tasks are sent again with the same IDs, but without the mark that the ID is
// fresh.
func TestEnqueue_RequestBreaks_IsRepeatedWithSameIDs(t *testing.T) {
	k := newFakeDurable(t)
	var n atomic.Int64
	k.after = func(*pb.EnqueueResponse) error {
		if n.Add(1) < 3 {
			return errBroken
		}
		return nil
	}
	results := k.client().EnqueueAll(t.Context(), make([]DurableTask, 3))
	for _, r := range results {
		if r.Err != nil || !r.Existed {
			t.Errorf("%+v", r)
		}
	}
	if len(k.kept) != 3 {
		t.Errorf("%d tasks are kept", len(k.kept))
	}
}

// A stopping balancer may accept some tasks and reject others: only the rejected ones are
// sent again.
func TestEnqueue_DrainingBalancer_RepeatsRefusedTasksOnly(t *testing.T) {
	k := newFakeDurable(t)
	var n atomic.Int64
	k.after = func(resp *pb.EnqueueResponse) error {
		if n.Add(1) == 1 {
			r := resp.Results[1]
			delete(k.kept, r.TaskId)
			r.Error = &pb.Error{Code: int32(codes.Unavailable), Reason: "DRAINING", RetryAfterMs: 1}
			resp.Results[2].Error = &pb.Error{Code: int32(codes.ResourceExhausted), Reason: "QUEUE_FULL"}
		}
		return nil
	}
	results := k.client().EnqueueAll(t.Context(), make([]DurableTask, 4))
	for i, r := range results {
		if i == 2 {
			if e := wantError(t, r.Err, "QUEUE_FULL"); e.TaskID != r.ID {
				t.Errorf("%+v", e)
			}
		} else if r.Err != nil {
			t.Errorf("task %d: %v", i, r.Err)
		}
	}
	if got := k.seen(); !slices.Equal(got, []int{4, 1}) {
		t.Errorf("requests of %v tasks", got)
	}
}

func TestEnqueue_RequestFails_ErrorSaysWhatIsKnown(t *testing.T) {
	for _, tt := range []struct {
		name, reason string
		answer       error
		code         codes.Code
		unknown      bool
	}{
		{"refused", "", status.Error(codes.PermissionDenied, "no"), codes.PermissionDenied, false},
		{"a bug", "", status.Error(codes.Internal, "oh"), codes.Internal, true},
		{"broken", "NO_CONNECTION", errBroken, codes.Unavailable, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				k := newFakeDurable(t)
				k.before = func(context.Context, *pb.EnqueueRequest) error { return tt.answer }
				id, err := k.client(WithConnectTimeout(time.Second)).Enqueue(t.Context(), DurableTask{Function: "f"})
				if e := wantError(t, err, tt.reason); e.Code != tt.code || e.TaskID != id || errors.Is(e, ErrFateUnknown) != tt.unknown {
					t.Errorf("%+v", e)
				}
			})
		})
	}
}

func TestEnqueue_NoBalancer_Fails(t *testing.T) {
	c := New(unreachable(t), WithConnectTimeout(50*time.Millisecond))
	defer c.Close()
	_, err := c.Enqueue(t.Context(), DurableTask{Function: "f"})
	if e := wantError(t, err, "NO_CONNECTION"); errors.Is(e, ErrFateUnknown) {
		t.Errorf("nothing was sent: %v", e)
	}
}

func TestEnqueue_AnswerTooShort_Fails(t *testing.T) {
	k := newFakeDurable(t)
	k.after = func(resp *pb.EnqueueResponse) error { resp.Results = nil; return nil }
	_, err := k.client().Enqueue(t.Context(), DurableTask{Function: "f"})
	if e := wantError(t, err, "INTERNAL"); !errors.Is(e, ErrFateUnknown) {
		t.Errorf("%v", e)
	}
}

func TestBatches_ManyTasks_AreDividedBetweenCallsOnly(t *testing.T) {
	for _, c := range []struct{ calls, each, want int }{
		{minShare, 1, minShare}, {766, 1, 383}, {768, 1, 256}, {2000, 1, 500}, {1, 800, 800}, {3, 200, 400}, {1, 2100, maxBatch},
	} {
		b := &batches{senders: maxRequests}
		for range c.calls {
			tasks := make([]*enqueuing, c.each)
			for i := range tasks {
				tasks[i] = &enqueuing{}
			}
			b.add(nil, tasks...)
		}
		if got := len(b.take(anySender(t), nil)); got != c.want {
			t.Errorf("%d calls of %d tasks: the first request has %d, want %d", c.calls, c.each, got, c.want)
		}
	}
}

func TestBatches_Requests_FollowTheLoad(t *testing.T) {
	b := &batches{senders: maxRequests} // each case begins after the one before has ended
	for _, c := range []struct{ tasks, size, want int }{
		{1, 1, 2}, {767, 1, 2}, {768, 1, 3}, {1023, 1, 3}, {1024, 1, 4},
		// No more is under way than two full requests would carry.
		{1024, 16<<10 + 1, 2}, {1024, 16 << 10, 4}, {2000, 1, 4}, {2001, 1, 2},
	} {
		b.pending = nil
		for range c.tasks {
			b.add(nil, &enqueuing{size: c.size})
		}
		if got := b.requests(); got != c.want {
			t.Errorf("%d tasks of %d bytes: %d requests, want %d", c.tasks, c.size, got, c.want)
		}
	}
}

// The senders of an earlier burst remain, but must not divide a light load any further.
func TestBatches_FewTasks_ThirdSenderWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &batches{senders: maxRequests, wake: make(chan struct{}, maxRequests)}
		b.add(nil, b.spare())
		first := b.take(anySender(t), nil)
		b.add(nil, b.spare())
		b.take(anySender(t), nil)
		b.add(nil, b.spare())
		third := make(chan int, 1)
		go func() { third <- len(b.take(anySender(t), nil)) }()
		if synctest.Wait(); len(third) > 0 {
			t.Fatal("a third request has left")
		}
		if n := len(b.take(anySender(t), first)); n != 1 {
			t.Errorf("the first sender's next request has %d tasks, want 1", n)
		}
		b.close(nil)
	})
}

func TestBatches_CallersWereAnswered_NextRequestWaitsForThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &batches{senders: maxRequests, wake: make(chan struct{}, maxRequests)}
		add := func(awaited bool) *enqueuing {
			k := b.spare()
			k.awaited = awaited
			b.add(nil, k)
			return k
		}
		resumes, leaves, hasLeft := add(true), add(true), add(true)
		add(false) // of EnqueueAll, which may collect its results much later
		first := b.take(anySender(t), nil)
		b.leave(hasLeft)
		b.release(first)
		next := make(chan int, 1)
		go func() { next <- len(b.take(anySender(t), first)) }()

		b.resume(resumes)
		add(true)
		if synctest.Wait(); len(next) > 0 {
			t.Fatal("the request has left before the last caller has run")
		}
		add(true)
		b.leave(leaves)
		if n := <-next; n != 2 {
			t.Errorf("the request has %d tasks, want 2", n)
		}
	})
}

func TestEnqueue_ContextEndsWithTheAnswer_LaterCallsWork(t *testing.T) {
	k := newFakeDurable(t)
	var cancel atomic.Pointer[context.CancelFunc]
	k.after = func(*pb.EnqueueResponse) error { go (*cancel.Load())(); return nil }
	c := k.client()
	for range 200 {
		ctx, stop := context.WithCancel(t.Context())
		cancel.Store(&stop)
		var callers sync.WaitGroup
		for range 8 {
			callers.Go(func() { _, _ = c.Enqueue(ctx, DurableTask{Function: "f"}) })
		}
		callers.Wait()
		if r := waitFor(t, enqueuedLater(t.Context(), c, DurableTask{Function: "f"})); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
}

func anySender(t *testing.T) *sender { return &sender{c: &Client{life: t.Context()}} }
