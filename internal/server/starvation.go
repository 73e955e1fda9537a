package server

import (
	"context"
	"log/slog"
	"runtime"
	"time"

	"reparto/internal/wire/loop"
)

const (
	// starvationInterval is the time between two measurements.
	starvationInterval = 2 * time.Second
	// starvingDelay is the wait for a processor from which beats are in danger. Each needs several turns.
	starvingDelay = 500 * time.Millisecond
	// fewHandlers is how many handlers don't explain such a wait.
	fewHandlers = 16
	// starvationPause is the least time between two warnings.
	starvationPause = 10 * time.Minute
)

// starvation warns if the handlers of an application leave their balancer too little processor time. It measures the
// wait for a processor, since a beat is also late if the store is slow.
type starvation struct {
	log      *slog.Logger
	handlers func() int // how many run
	yield    func()     // waits behind the goroutines that can run, which a timer alone may overtake
}

func (s *Server) newStarvation() starvation {
	return starvation{log: s.o.Log, handlers: func() int { return s.dispatch.Info().Handlers }, yield: runtime.Gosched}
}

// watch returns when ctx ends.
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
