package inprocess

import (
	"context"
	"sync"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/border/textport"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/worker"
)

// session represents a worker in all its sessions with the dispatcher. A new session
// starts only if the previous one was ended as silent.
type session struct {
	leave  context.Context // when it ends, the worker drains
	assign func(context.Context, worker.Task, func(textport.Answer))

	// next is the buffer for the task that a worker receives when it answers. nextMu guards
	// it.
	nextMu sync.Mutex
	next   dispatch.Frame

	mu         sync.Mutex
	current    dispatch.Session
	job        *job  // the task that the worker has not answered yet; nil: none
	drained    bool  // no further tasks will be assigned
	abandonErr error // the reason why the worker was abandoned; nil: it was not
}

// job is a task assigned to the worker.
type job struct {
	task      string
	attempt   int
	token     uint64
	cancelled bool // the answer will be reported as cancelled
	result    [1]dispatch.Result
}

// serve processes the dispatcher's frames until the worker has left, ctx ends, or the
// session ends.
func (s *session) serve(ctx context.Context, ses dispatch.Session) error {
	s.mu.Lock()
	s.current = ses
	s.mu.Unlock()
	defer context.AfterFunc(s.leave, ses.Drain)()
	defer context.AfterFunc(ctx, func() { ses.Detach(context.Cause(ctx)) })()
	var f dispatch.Frame
	for {
		if err := ses.Next(&f); err != nil {
			return s.cause(err)
		}
		ses.Heard()
		for i := range f.Cancel {
			s.cancel(f.Cancel[i].Token)
		}
		for i := range f.Assign {
			s.begin(ctx, &f.Assign[i])
		}
		for i := range f.Cancel { // again, for cancellations of tasks assigned in this frame
			s.cancel(f.Cancel[i].Token)
		}
		if s.finished(f.Drain) {
			return nil
		}
	}
}

// cause returns the reason why the worker was abandoned, if it was, and err otherwise.
func (s *session) cause(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.abandonErr != nil {
		return s.abandonErr
	}
	return err
}

// finished reports whether no more tasks will come and all are answered.
func (s *session) finished(drained bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drained = s.drained || drained
	return s.drained && s.job == nil
}

func (s *session) cancel(token uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.job != nil && s.job.token == token {
		s.job.cancelled = true
	}
}

func (s *session) begin(ctx context.Context, a *dispatch.Assignment) {
	j := &job{task: a.TaskID, attempt: a.Attempt, token: a.Token}
	s.mu.Lock()
	s.job = j
	s.mu.Unlock()
	t := worker.Task{ID: a.TaskID, Function: a.Function, Attempt: a.Attempt, Payload: a.Payload, Metadata: a.Metadata}
	s.assign(ctx, t, func(answer textport.Answer) { s.answer(ctx, j, answer) })
}

// answer passes a result to the dispatcher. Abandoning a worker ends its session, which
// returns its task to the dispatcher.
func (s *session) answer(ctx context.Context, j *job, a textport.Answer) {
	s.mu.Lock()
	ses, cancelled := s.current, j.cancelled
	if a.Abandon {
		s.abandonErr = a.Err
	} else {
		s.job = nil
	}
	s.mu.Unlock()
	r := &j.result[0]
	*r = dispatch.Result{TaskID: j.task, Attempt: j.attempt, Token: j.token}
	switch {
	case a.Abandon:
		ses.Heard() // the worker did receive the task
		ses.Detach(dispatch.ErrGone)
		return
	case cancelled:
		r.Failure = &task.Failure{Reason: task.ReasonCancelled, Message: "cancelled by the balancer"}
	case a.Err != nil:
		r.Failure = failure(&a)
	default:
		r.Output = a.Result
	}
	if !s.nextMu.TryLock() { // the task came through s.next, which is still in use; serve delivers the next one
		ses.Results(j.result[:])
		return
	}
	defer s.nextMu.Unlock()
	ses.Heard()
	if ses.ResultsAndNext(j.result[:], &s.next) {
		for i := range s.next.Assign {
			s.begin(ctx, &s.next.Assign[i])
		}
		clear(s.next.Assign) // an idle worker must not hold payloads
		ses.Sent()
	}
}

// claims returns the task that the worker still has from an ended session.
func (s *session) claims() (running []*pb.RunningTask) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if j := s.job; j != nil {
		running = append(running, &pb.RunningTask{TaskId: j.task, Attempt: int32(j.attempt), Token: j.token})
	}
	return running
}
