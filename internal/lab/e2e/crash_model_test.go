package e2e

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
)

// model holds what the clients know: the balancer's promises, as far as it has
// acknowledged them.
type model struct {
	mu    sync.Mutex
	tasks map[string]*promise
	bans  []ban
	acked int
	more  chan struct{} // closed and replaced at each acknowledgement
	// journals is the directory with the workers' journals. If it is empty, the
	// balancer's record is not compared with them.
	journals string
	// partial means that the balancer may have tasks that are not in the model.
	partial bool
}

// promise holds the known facts about a task. Only one client at a time handles it.
type promise struct {
	client.DurableTask
	work
	sent  time.Time // before the balancer received it
	acked bool      // if not set, the task may exist or not
	// outcome is the last one that a client received; empty after a retry.
	outcome string
	// mayCancel is set once a client has requested a cancellation. cancelled is the
	// time of its acknowledgement.
	mayCancel bool
	cancelled time.Time
	// retries counts the calls of RetryTask that may have succeeded. retried is the
	// time at which the last acknowledged one was sent.
	retries int
	retried time.Time
	// lateRetry is set if a suspended balancer may still receive a call of RetryTask.
	lateRetry bool
	forgotten bool
}

// ban means that a function or a worker must get no tasks between two times.
type ban struct {
	function, workerID string
	from, to           time.Time
}

func newModel(journals string) *model {
	return &model{tasks: map[string]*promise{}, more: make(chan struct{}), journals: journals}
}

// copy returns a copy of the current model. Take it before a backup begins: a balancer
// on the restored store must pass its check.
func (m *model) copy() *model {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := newModel("")
	c.partial, c.acked, c.bans = true, m.acked, slices.Clone(m.bans)
	c.tasks = maps.Clone(m.tasks)
	for id, p := range c.tasks {
		p := *p
		c.tasks[id] = &p
	}
	return c
}

// sends records tasks that may or may not exist until they are acknowledged.
func (m *model) sends(id string, t client.DurableTask, w work, sent time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tasks[id] = &promise{DurableTask: t, work: w, sent: sent}
}

func (m *model) acknowledged(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.tasks[id]
	if p.acked {
		return
	}
	p.acked = true
	m.acked++
	close(m.more)
	m.more = make(chan struct{})
}

// grow waits until n more tasks are acknowledged.
func (m *model) grow(t *testing.T, n int) {
	t.Helper()
	limit := time.After(testkit.Patience)
	for want := -1; ; {
		m.mu.Lock()
		got, more := m.acked, m.more
		m.mu.Unlock()
		if want < 0 {
			want = got + n
		}
		if got >= want {
			return
		}
		select {
		case <-more:
		case <-limit:
			t.Fatalf("no more than %d tasks were acknowledged, want %d", got, want)
		}
	}
}

// sees records the outcome of a task, if there is one. It returns an error if the
// outcome differs from an earlier one.
func (m *model) sees(info client.TaskInfo) error {
	if !final(info.State) {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p, got := m.tasks[info.ID], describe(info)
	if p.outcome != "" && p.outcome != got && !p.lateRetry {
		return fmt.Errorf("task %s has two outcomes: %s; %s", info.ID, p.outcome, got)
	}
	p.outcome = got
	return nil
}

// cancels records a call of CancelTask. The caller reports its acknowledgement.
func (m *model) cancels(id string) (acknowledged func(client.TaskInfo)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.tasks[id]
	p.mayCancel = true
	return func(info client.TaskInfo) {
		m.mu.Lock()
		defer m.mu.Unlock()
		if info.State == client.Cancelled {
			p.cancelled = time.Now()
		}
	}
}

// retriesTask records a call of RetryTask. Earlier expectations about the outcome no
// longer apply.
func (m *model) retriesTask(id string) (acknowledged func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p, now := m.tasks[id], time.Now()
	p.retries++
	p.outcome, p.cancelled, p.retried = "", time.Time{}, time.Time{}
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		p.retried = now
	}
}

func (m *model) mayRetryLater(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tasks[id].lateRetry = true
}

func (m *model) forbid(b ban) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bans = append(m.bans, b)
}

func final(s client.State) bool {
	return s == client.Succeeded || s == client.Failed || s == client.Cancelled || s == client.Expired
}

// describe returns all details of a finished task that must not change.
func describe(i client.TaskInfo) string {
	s := fmt.Sprintf("%s %q %s, finished %d", i.State, i.Result, reasonOf(i.Err), i.Finished.UnixNano())
	for _, a := range i.Attempts {
		s += fmt.Sprintf("; attempt %d by %s %s", a.Number, a.WorkerID, reasonOf(a.Err))
	}
	return s
}

// describe describes the request, for error messages.
func (p *promise) describe() string {
	return fmt.Sprintf("sent %s: %s, %s, takes %v, delay %v, TTL %v, retention %v; cancelled %v %s, retries %d",
		p.sent.Format(clockTime), p.Function, p.Behavior, p.Takes, p.Delay, p.TTL, p.Retention, p.mayCancel, p.cancelled.Format(clockTime), p.retries)
}

const clockTime = "05.000000"

// timeline combines the balancer's record with the workers' journals, for error
// messages.
func timeline(i *client.TaskInfo, events []event) string {
	lines := []string{fmt.Sprintf("%s run at, %s expires, %s finished: %s %q %v; %d failed, %d lost", i.RunAt.Format(clockTime), i.ExpireAt.Format(clockTime),
		i.Finished.Format(clockTime), i.State, i.Result, i.Err, i.FailedAttempts, i.LostAttempts)}
	for _, a := range i.Attempts {
		lines = append(lines, fmt.Sprintf("%s to %s attempt %d by %s: %s %v", a.Started.Format(clockTime), a.Ended.Format(clockTime), a.Number, a.WorkerID, reasonOf(a.Err), a.Err))
	}
	for _, e := range events {
		lines = append(lines, fmt.Sprintf("%s worker %s wrote: attempt %d, ended %v %s", e.At.Format(clockTime), e.WorkerID, e.Attempt, e.Ended, e.Error))
	}
	return strings.Join(lines, "\n")
}

// reasonOf returns the reason of a failure, or "" if there is none.
func reasonOf(err error) string {
	if failure, ok := errors.AsType[*client.TaskError](err); ok {
		return failure.Reason
	}
	if e, ok := errors.AsType[*client.Error](err); ok {
		return e.Reason
	}
	return ""
}
