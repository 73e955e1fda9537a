package api

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/engine/account"
)

// What calls take in memory, with their goroutines, in bytes: measured, and rounded up.
const (
	callBytes    = 14 << 10
	streamBytes  = 24 << 10
	fewBytes     = 6 << 10 // the part of streamBytes for small responses
	watchedBytes = 512     // each task that a watch names
	itemBytes    = 192     // an item of output in a response, without its content
)

// CallMemory is the memory of an accepted call. Until Release, the call's connection is not evicted. The zero value
// holds nothing.
type CallMemory struct {
	account.Holding
	conn *admission.Connection
}

// Release gives the memory back. Call it once.
func (m *CallMemory) Release() {
	m.Holding.Release()
	m.conn.Release()
}

// takeMemory takes memory for the call of ctx, or returns its refusal.
func (s *shared) takeMemory(ctx context.Context, kind account.Kind, bytes int) (CallMemory, error) {
	held, err := s.opt.Account.Take(kind, admission.From(ctx).Owner(), bytes)
	if err != nil {
		return CallMemory{}, Refuse(err)
	}
	conn := admission.ConnectionOf(ctx)
	if !conn.Hold() {
		held.Release()
		return CallMemory{}, Refuse(&account.FullError{Kind: kind, Limit: s.opt.Account.Limit()})
	}
	return CallMemory{held, conn}, nil
}

// HoldStream takes memory for a stream that a border serves itself, or returns its refusal.
func (s *Services) HoldStream(ctx context.Context, method string) (CallMemory, error) {
	switch method {
	case pb.TaskService_WatchTasks_FullMethodName, pb.TaskService_ReadOutput_FullMethodName, pb.TaskService_StreamCall_FullMethodName:
		return CallMemory{}, nil // they take theirs at every border
	}
	return s.takeMemory(ctx, account.Streams, streamBytes)
}

func memoryFull(full *account.FullError) *refusal {
	why := reason.StreamLimit
	if full.Kind == account.Calls {
		why = reason.QueueFull
	}
	return &refusal{
		code: codes.ResourceExhausted, reason: string(why), message: full.Error(), retryAfter: retryHint,
		metadata: map[string]string{"limit": strconv.Itoa(full.Limit)},
	}
}

// resultBytes returns the memory that a stream needs to send a task, beyond streamBytes. t may be nil.
func resultBytes(t *pb.Task) int { return max(len(t.GetResult())-fewBytes, 0) }

// A reader waits this long for the memory of its next response, and asks at this interval.
const paceLimit, paceInterval = 2 * time.Second, 20 * time.Millisecond

// pace resizes the memory of an open stream. Readers that start together take turns that way. If slow
// ones keep the memory, it returns a refusal.
func pace(ctx context.Context, held *account.Holding, bytes int) error {
	for end := time.Now().Add(paceLimit); ; {
		if err := held.Resize(bytes); err == nil || time.Now().After(end) {
			return Refuse(err)
		}
		select {
		case <-time.After(paceInterval):
		case <-ctx.Done():
			return status.FromContextError(ctx.Err()).Err()
		}
	}
}

// waitingReaders are the readers of output that wait for memory. A new reader must leave room for one of them.
// Otherwise new readers would keep the reserve full, and none would ever get a page.
type waitingReaders struct {
	count atomic.Int64
	bytes atomic.Int64 // what the latest one has asked for
}

// need returns the bytes that a new reader must leave free.
func (w *waitingReaders) need() int {
	if w.count.Load() == 0 {
		return 0
	}
	return int(w.bytes.Load())
}

// pace calls the function pace, and counts the reader as waiting meanwhile.
func (w *waitingReaders) pace(ctx context.Context, held *account.Holding, bytes int) error {
	w.bytes.Store(int64(bytes))
	w.count.Add(1)
	defer w.count.Add(-1)
	return pace(ctx, held, bytes)
}
