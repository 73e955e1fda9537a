package api

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"reparto/gen/reason"
	"reparto/internal/api/admission"
	"reparto/internal/wire/feature"
)

// Refused is the code and reason of a refusal. All invalid fields share the reason
// INVALID_ARGUMENT, except PAYLOAD_TOO_LARGE, so there are few different values.
type Refused struct {
	Code   codes.Code
	Reason string
}

// Refusals counts refusals, and logs those that concern operators: missing rights and
// exceeded limits.
type Refusals struct {
	log   *slog.Logger
	local string   // principal of calls through Local, whose contexts have no Caller
	calls sync.Map // Refused to *refusalCount
	tasks sync.Map // likewise, for tasks of streams and batches
}

// refusalCount counts refusals with one code and reason.
type refusalCount struct {
	n        atomic.Uint64
	quiet    atomic.Int64  // time of the next permitted log line, in Unix nanoseconds
	unlogged atomic.Uint64 // refusals since the last log line
}

// quietFor is the minimum interval between log lines with the same code and reason.
const quietFor = time.Second

// RefusalCounts returns the number of refused calls, including Submit, and of tasks
// refused individually in streams and batches.
func (s *Services) RefusalCounts() (calls, tasks map[Refused]uint64) {
	return counted(&s.Refusals.calls), counted(&s.Refusals.tasks)
}

func counted(from *sync.Map) map[Refused]uint64 {
	counts := map[Refused]uint64{}
	from.Range(func(k, v any) bool {
		counts[k.(Refused)] = v.(*refusalCount).n.Load()
		return true
	})
	return counts
}

// Call counts the call if err refuses it, and returns err.
func (r *Refusals) Call(ctx context.Context, err error) error {
	if err != nil {
		r.count(ctx, &r.calls, err, 1)
	}
	return err
}

// Task counts n tasks refused with the same error.
func (r *Refusals) Task(ctx context.Context, err error, n int) {
	if n > 0 {
		r.count(ctx, &r.tasks, err, n)
	}
}

func (r *Refusals) count(ctx context.Context, in *sync.Map, err error, n int) {
	cause, ok := errors.AsType[*refusal](err)
	if !ok || cause.code == codes.Canceled || cause.code == codes.DeadlineExceeded {
		return // the outcome of a task, or the caller's own cancellation
	}
	if cause.code == codes.InvalidArgument && len(metadata.ValueFromIncomingContext(ctx, feature.ProbeHeader)) > 0 {
		return // doctor has asked for this refusal
	}
	key := Refused{cause.code, cause.reason}
	if cause.field != "" && cause.reason != string(reason.PayloadTooLarge) {
		key.Reason = "INVALID_ARGUMENT"
	}
	v, ok := in.Load(key)
	if !ok {
		v, _ = in.LoadOrStore(key, &refusalCount{})
	}
	c := v.(*refusalCount)
	c.n.Add(uint64(n))
	switch cause.code {
	case codes.Unauthenticated, codes.PermissionDenied, codes.ResourceExhausted:
		r.write(ctx, c, key, err, n)
	}
}

// write logs a refusal, unless one of its kind was logged within quietFor.
func (r *Refusals) write(ctx context.Context, c *refusalCount, key Refused, err error, n int) {
	c.unlogged.Add(uint64(n))
	now, quiet := time.Now().UnixNano(), c.quiet.Load()
	if now < quiet || !c.quiet.CompareAndSwap(quiet, now+int64(quietFor)) {
		return
	}
	principal, from := admission.From(ctx).Principal(), remote(ctx)
	if from == (localAddr{}).String() {
		principal = r.local
	}
	r.log.WarnContext(ctx, "refused", "code", key.Code.String(), "reason", key.Reason, "count", c.unlogged.Swap(0),
		"principal", principal, "remote", from, "error", err, "member", admission.From(ctx).Member())
}
