package grpcport

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
)

const (
	maxRunID = 64 // bytes
	// Before it replaces the session of another run, a registration waits replaceSteps times for
	// replaceStep. Steps are counted, because the balancer may be suspended meanwhile.
	replaceStep  = 100 * time.Millisecond
	replaceSteps = 5
)

// registrations keeps a registration that its worker has abandoned from replacing that worker's
// session, which would end the worker for good. A balancer that was stalled reads both at once,
// in any order. The zero value is ready.
type registrations struct {
	mu   sync.Mutex
	open map[string]*registered // by worker ID
}

// registered is a session, and the registration that opened it.
type registered struct {
	dispatch.Session
	from    *registrations
	runID   string
	attempt uint64
}

// admit calls attach, unless the registration is stale or ctx, that of its stream, has ended.
// It blocks for a moment if the session to be replaced is not known to be of the same run: the
// end of an abandoned stream may still be on its way, for example through a proxy.
func (rs *registrations) admit(ctx context.Context, r *pb.Register, attach func() (dispatch.Session, error)) (dispatch.Session, error) {
	if len(r.GetRunId()) > maxRunID {
		return nil, api.Invalid("run_id", "has more than 64 bytes; give a random value such as a UUID")
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	other := rs.find(r.GetWorkerId())
	for step := 0; step < replaceSteps && other != nil && !other.sameRun(r) && ctx.Err() == nil; step++ {
		rs.mu.Unlock()
		select {
		case <-time.After(replaceStep):
		case <-other.Ended():
		case <-ctx.Done():
		}
		rs.mu.Lock()
		other = rs.find(r.GetWorkerId())
	}
	if ctx.Err() != nil {
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	if other != nil && other.sameRun(r) && other.attempt > r.GetAttempt() {
		return nil, api.NewRefusal(codes.Aborted, reason.RegistrationStale, "this run of the worker has registered again since; use that session")
	}
	ses, err := attach()
	if err != nil {
		return nil, err
	}
	if rs.open == nil {
		rs.open = map[string]*registered{}
	}
	s := &registered{Session: ses, from: rs, runID: r.GetRunId(), attempt: r.GetAttempt()}
	rs.open[ses.WorkerID()] = s
	return s, nil
}

// find returns the worker's session, or nil if it has none that lasts. The caller holds rs.mu.
func (rs *registrations) find(workerID string) *registered {
	s := rs.open[workerID]
	if s == nil {
		return nil
	}
	select {
	case <-s.Ended():
		return nil
	default:
		return s
	}
}

func (s *registered) sameRun(r *pb.Register) bool { return s.runID != "" && s.runID == r.GetRunId() }

// Detach implements dispatch.Session.
func (s *registered) Detach(cause error) {
	s.Session.Detach(cause)
	s.from.mu.Lock()
	defer s.from.mu.Unlock()
	if s.from.open[s.WorkerID()] == s {
		delete(s.from.open, s.WorkerID())
	}
}
