package server

import (
	"context"
	"log/slog"
	"runtime"
	"time"

	"reparto/internal/wire/loop"
)

const (
	// starvationInterval is how often an embedded balancer measures the scheduling delay: the time for which a runnable
	// goroutine waits for a processor.
	starvationInterval = 2 * time.Second
	// starvingDelay is the scheduling delay at which the balancer's heartbeats risk being late. One heartbeat has to
	// get a processor several times, so the delays add up.
	starvingDelay = 500 * time.Millisecond
	// fewHandlers keeps the balancer from wrongly blaming the handlers for a long scheduling delay. The balancer warns
	// only if more than this many handlers are running. Up to this number, the delay must have a different cause.
	fewHandlers = 16
	// starvationPause is the least time between two warnings that the balancer gets too little processor time.
	starvationPause = 10 * time.Minute
)

// starvation warns if an application's handlers leave its embedded balancer too little processor time. It measures how
// long a goroutine waits for a processor. Late heartbeats would be no proof, since a slow store delays them too.
type starvation struct {
	log      *slog.Logger
	handlers func() int // returns the number of running handlers
	// yield makes the calling goroutine wait behind all runnable goroutines, so that watch can measure that wait.
	// Timing only a sleep could miss the wait, since Go may run a goroutine that a timer wakes ahead of the others.
	yield func()
}

func (s *Server) newStarvation() starvation {
	return starvation{log: s.o.Log, handlers: func() int { return s.dispatch.Info().Handlers }, yield: runtime.Gosched}
}

// watch measures the scheduling delay at intervals, and warns of a long one. It returns when ctx ends.
func (v starvation) watch(ctx context.Context) {
	for began := time.Now(); loop.Sleep(ctx, starvationInterval); began = time.Now() {
		handlers := v.handlers()
		if handlers <= fewHandlers {
			continue
		}
		v.yield()
		late := time.Since(began) - starvationInterval
		if late >= starvingDelay {
			v.log.Warn("the balancer's beats come late beside many running handlers, so jobs may run twice: "+
				"if they compute, lower worker.Options.Slots",
				"late", late.Round(time.Millisecond), "handlers", handlers, "processors", runtime.GOMAXPROCS(0))
			loop.Sleep(ctx, starvationPause)
		}
	}
}
