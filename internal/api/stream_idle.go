package api

import (
	"errors"
	"sync"
	"time"

	"reparto/internal/engine/output"
)

// errIdleCaller breaks the pipe of a call at its StreamOptions.IdleLimit.
var errIdleCaller = errors.New("the caller has stopped reading its answer")

// idleChecks is how often an idleWatch looks within its limit.
const idleChecks = 4

// idleWatch breaks a pipe if a send blocks for a limit, and no byte reaches the caller meanwhile.
type idleWatch struct {
	pipe      *output.Pipe
	interval  time.Duration
	delivered func() uint64

	mu      sync.Mutex
	timer   *time.Timer // runs only during a send
	sending bool
	seen    uint64 // the last result of delivered
	idle    int    // the checks of this send since that has changed
}

// watchIdle returns send with the IdleLimit of o.
func watchIdle(pipe *output.Pipe, o StreamOptions, send func([][]byte) error) func([][]byte) error {
	if o.IdleLimit == 0 {
		return send
	}
	w := &idleWatch{pipe: pipe, interval: o.IdleLimit / idleChecks, delivered: o.Delivered}
	return func(pieces [][]byte) error {
		w.begin()
		defer w.end()
		return send(pieces)
	}
}

func (w *idleWatch) begin() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sending, w.idle = true, 0
	if w.timer == nil {
		w.timer = time.AfterFunc(w.interval, w.check)
	} else {
		w.timer.Reset(w.interval)
	}
}

func (w *idleWatch) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sending = false
	w.timer.Stop()
}

func (w *idleWatch) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.sending {
		return
	}
	w.idle++
	if delivered := w.delivered(); delivered != w.seen {
		w.seen, w.idle = delivered, 0
	}
	if w.idle < idleChecks {
		w.timer.Reset(w.interval)
		return
	}
	w.pipe.Break(errIdleCaller)
}
