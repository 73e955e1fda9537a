package worker

import (
	"slices"
	"sync"

	pb "reparto/gen/reparto/v1"
	"reparto/worker/internal/failure"
)

// A worker that serves several balancers has a pool for each. When one balancer adopts the tasks of
// another, it cancels them in its own session; see CancelTask.elsewhere.

// pools holds those of all calls of Run by their workers' IDs, which is all that such calls share.
var pools = poolTable{byID: map[string][]*pool{}}

type poolTable struct {
	mu   sync.Mutex
	byID map[string][]*pool
}

func (t *poolTable) add(id string, p *pool) (remove func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.byID[id] = append(t.byID[id], p)
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.byID[id] = slices.DeleteFunc(t.byID[id], func(o *pool) bool { return o == p }); len(t.byID[id]) == 0 {
			delete(t.byID, id)
		}
	}
}

func (t *poolTable) of(id string) []*pool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.byID[id])
}

// stoppedElsewhere holds the answers of one session to such cancels.
type stoppedElsewhere struct {
	mu      sync.Mutex
	answers []*pb.TaskResult
}

// take adds answers to an empty frame.
func (s *stoppedElsewhere) take(f *frame, lim limits) {
	s.mu.Lock()
	defer s.mu.Unlock()
	const answerSize = 512 // at most
	n := min(len(s.answers), lim.frameTasks, max(lim.frameBytes/answerSize, 1))
	f.pb.TaskResults, s.answers = append(f.pb.TaskResults, s.answers[:n]...), s.answers[n:]
}

// cancelElsewhere stops an assignment in any pool of the worker, and answers when it has stopped.
func (s *session) cancelElsewhere(c *pb.CancelTask) {
	result := &pb.TaskResult{TaskId: c.GetTaskId(), Token: c.GetToken(), Failure: failure.New(reasonCancelled, "it does not run any more")}
	answer := func() {
		s.stopped.mu.Lock()
		defer s.stopped.mu.Unlock()
		s.stopped.answers = append(s.stopped.answers, result)
		s.pool.signal()
	}
	for _, p := range pools.of(s.workerID) {
		if p.whenFinished(c, answer) {
			p.cancel(c.GetToken(), c.GetReason())
			return
		}
	}
	answer()
}

// whenFinished reports whether the pool has an assignment without an answer. If so, it calls f under
// its lock once there is one.
func (p *pool) whenFinished(c *pb.CancelTask, f func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	j := p.find(c.GetToken())
	if j == nil || j.state >= finished || j.answer.TaskId != c.GetTaskId() {
		return false
	}
	if p.watchers == nil {
		p.watchers = map[*job][]func(){}
	}
	p.watchers[j] = append(p.watchers[j], f)
	return true
}
