package forwarder

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"reparto/internal/wire/forward"
)

const (
	probeInterval = time.Second
	probeTimeout  = 5 * time.Second
	// remindAfter is how often the log repeats that the server is not ready.
	remindAfter = time.Minute
)

var (
	errNotReady  = errors.New("the server is not ready")
	errProbeLate = fmt.Errorf("it has not answered within %v", probeTimeout)
)

// serverState is what a monitor knows of its server.
type serverState uint8

const (
	// notReady: the worker is paused, and gives back the calls that were on their way.
	notReady serverState = iota
	// ready: requests are sent.
	ready
	// doubted: a request has got a 503 or no answer. Further ones wait for the verdict of a probe.
	doubted
)

// monitor decides whether a server gets requests, by their outcomes and by probes.
//
// Without probesBusy, it probes a ready server only while no request is open, since a busy server with one thread
// answers no probe.
type monitor struct {
	probe      func(context.Context) error // returns nil if the server is ready
	probesBusy bool
	log        *slog.Logger // its records have the server's URL
	readiness  forward.Readiness
	wake       chan struct{} // asks run for a probe at once

	mu      sync.Mutex
	state   serverState
	changed chan struct{} // closed and replaced when state changes
	open    int           // requests between enter and leave
	// failures counts the requests that have cast doubt. A probe says nothing about those after its start.
	failures uint64
	cause    string          // why the server is not ready
	causeLog *rate.Sometimes // for the warning with that cause; nil while the server is ready
}

func newMonitor(probe func(context.Context) error, log *slog.Logger) *monitor {
	m := &monitor{probe: probe, log: log, wake: make(chan struct{}, 1), changed: make(chan struct{})}
	m.readiness.SetPaused(true)
	return m
}

// set changes the state. The caller holds m.mu.
func (m *monitor) set(state serverState) {
	if m.state == state {
		return
	}
	m.state = state
	m.readiness.SetPaused(state == notReady)
	close(m.changed)
	m.changed = make(chan struct{})
}

// await waits until the state is another one, or returns the cause of ctx. The caller holds m.mu, which await
// releases meanwhile.
func (m *monitor) await(ctx context.Context, while serverState) error {
	for m.state == while && ctx.Err() == nil {
		changed := m.changed
		m.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		m.mu.Lock()
	}
	return context.Cause(ctx)
}

// awaitReady returns false if ctx ends before the server is ready.
func (m *monitor) awaitReady(ctx context.Context) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.await(ctx, notReady) == nil
}

// enter returns nil if a request may be sent; then call leave. It waits while the server is doubted.
func (m *monitor) enter(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.await(ctx, doubted); err != nil {
		return err
	}
	if m.state == notReady {
		return errNotReady
	}
	m.open++
	return nil
}

func (m *monitor) leave() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.open--
}

// refused records that a request has found no connection. The next probe comes at its usual time.
func (m *monitor) refused() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.failures++
	m.set(notReady)
}

// doubt holds further requests back until a probe has been answered.
func (m *monitor) doubt() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.failures++
	if m.state == ready {
		m.set(doubted)
	}
	if m.state == doubted {
		select {
		case m.wake <- struct{}{}:
		default:
		}
	}
}

// abandoned is for a request whose caller has left or timed out before any answer. That casts doubt only if the server
// has no other request to be busy with.
func (m *monitor) abandoned() {
	m.mu.Lock()
	isAlone := m.open == 1
	m.mu.Unlock()
	if isAlone {
		m.doubt()
	}
}

// start runs the monitor until stop is called, also after ctx has ended: calls that are drained still need verdicts.
func (m *monitor) start(ctx context.Context) (stop func()) {
	var watcher sync.WaitGroup
	watching, cancel := context.WithCancel(context.WithoutCancel(ctx))
	watcher.Go(func() { m.run(watching) })
	return func() {
		cancel()
		watcher.Wait()
	}
}

// run probes the server until ctx ends.
func (m *monitor) run(ctx context.Context) {
	tick := time.NewTicker(probeInterval)
	defer tick.Stop()
	for {
		m.check(ctx)
		select {
		case <-tick.C:
		case <-m.wake:
		case <-ctx.Done():
			return
		}
	}
}

// check probes the server if that is due, and applies the verdict.
func (m *monitor) check(ctx context.Context) {
	m.mu.Lock()
	isBusy, failures := m.state == ready && m.open > 0, m.failures
	m.mu.Unlock()
	if isBusy && !m.probesBusy {
		return
	}
	probing, cancel := context.WithTimeoutCause(ctx, probeTimeout, errProbeLate)
	defer cancel()
	err := m.probe(probing)
	switch {
	case ctx.Err() != nil:
	case err != nil:
		m.fail(err).Do(func() {
			m.log.Warn("the server is not ready, so the worker takes no requests", "error", err)
		})
	case m.pass(failures):
		m.log.Info("the server is ready")
	}
}

// fail applies a bad probe, and returns the throttle for its warning. Each new cause is logged at once, because a
// server that starts has one after another.
func (m *monitor) fail(cause error) *rate.Sometimes {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.set(notReady)
	for errors.Unwrap(cause) != nil { // without the ports of one connection
		cause = errors.Unwrap(cause)
	}
	if m.causeLog == nil || cause.Error() != m.cause {
		m.cause, m.causeLog = cause.Error(), &rate.Sometimes{Interval: remindAfter}
	}
	return m.causeLog
}

// pass applies a good probe that began after so many failures, and reports whether it has ended a pause.
func (m *monitor) pass(failures uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failures != failures {
		return false
	}
	was := m.state
	m.set(ready)
	m.causeLog = nil
	return was == notReady
}
