// Package endlog writes the lines of the log about stored tasks that have ended without success. Such a task often has
// no waiting caller, so the log is where people learn of its end.
//
//	ends := endlog.New(log)
//	running.Go(func() { ends.Run(stop) })
//	ends.Note(function, id, &outcome)
//	ends.Flush()
//
// A line counts the tasks of one function, state and reason. It has no payload, and no message of a handler.
package endlog

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/wire/loop"
)

const (
	// Each period has at most one line of a kind.
	period = time.Minute
	// After a burst of lines, each period allows linesInPeriod more. The other kinds wait, and keep counting.
	burst, linesInPeriod = 30, 5
	// maxKinds bounds the memory to about 100 KiB. The tasks of further kinds are counted together.
	maxKinds = 200
)

// kind is what the tasks of one line share.
type kind struct {
	function string
	state    task.State
	reason   string
}

// line counts tasks that have not been logged. With mixed, its kind is only that of the task with exampleID.
type line struct {
	kind
	exampleID string
	count     int
	mixed     bool
}

// Log collects ends, and writes them from Run. Its methods may be called concurrently.
type Log struct {
	to   *slog.Logger
	wake chan struct{}

	mu sync.Mutex
	// waiting has the oldest line first, and byKind has the same lines. The mixed line has the zero kind there.
	waiting []*line
	byKind  map[kind]*line
}

// New returns a Log that writes nothing before Run.
func New(to *slog.Logger) *Log {
	return &Log{to: to, wake: make(chan struct{}, 1), byKind: map[kind]*line{}}
}

// Note counts an outcome, unless it is a success or somebody has asked for it. It does not wait for the logger.
func (l *Log) Note(function, id string, o *task.Outcome) {
	if o.State == task.Succeeded {
		return
	}
	k := kind{function, o.State, reasonOf(o)}
	if wasAskedFor(o, k.reason) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	key := k
	if l.byKind[k] == nil && len(l.waiting) >= maxKinds {
		key = kind{}
	}
	if l.byKind[key] == nil {
		l.byKind[key] = &line{kind: k, exampleID: id, mixed: key != k}
		l.waiting = append(l.waiting, l.byKind[key])
		loop.Wake(l.wake)
	}
	l.byKind[key].count++
}

// Run writes lines until stop is closed.
func (l *Log) Run(stop <-chan struct{}) {
	ticker := time.NewTicker(period)
	defer ticker.Stop()
	allowed, written := burst, map[kind]bool{} // in this period
	for {
		select {
		case <-stop:
			return
		case <-ticker.C:
			allowed = min(allowed+linesInPeriod, burst)
			clear(written)
		case <-l.wake:
		}
		for _, x := range l.take(allowed, written) {
			l.write(x)
			written[x.kind] = true
			allowed--
		}
	}
}

// Flush writes all lines that still wait. Call it after the last Note.
func (l *Log) Flush() {
	for _, x := range l.take(maxKinds+1, nil) {
		l.write(x)
	}
}

// take removes up to so many of the oldest lines, except those of some kinds.
func (l *Log) take(most int, except map[kind]bool) (taken []*line) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = slices.DeleteFunc(l.waiting, func(x *line) bool {
		if len(taken) == most || except[x.kind] {
			return false
		}
		taken = append(taken, x)
		if x.mixed {
			delete(l.byKind, kind{})
		} else {
			delete(l.byKind, x.kind)
		}
		return true
	})
	return taken
}

func (l *Log) write(x *line) {
	message, level := "tasks have ended without success", slog.LevelWarn
	switch {
	case x.mixed:
		message = "tasks of further functions and reasons have ended without success; one is named"
	case x.reason == task.CancelParentFinished: // usual after a race of children, and after the cancel of a run
		message, level = "children were cancelled at the end of their parent", slog.LevelInfo
	}
	l.to.Log(context.Background(), level, message, "function", x.function, "task_id", x.exampleID, "count", x.count,
		"state", x.state.String(), "reason", x.reason, "do", nextStep(x.reason))
}
