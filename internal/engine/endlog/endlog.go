// Package endlog logs the stored tasks that have ended without success. Often no client waits for such a task, so the
// log is where people learn of the failure.
//
//	ends := endlog.New(log)
//	running.Go(func() { ends.Run(stop) })
//	ends.Note(endlog.Task{Function: function, ID: id}, &outcome)
//	ends.Flush()
//
// Tasks with the same function, final state and failure reason share one log line, which gives their number. The line
// contains neither payloads nor the error messages of handlers.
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
	// In each period, the log gets at most one line for the same function, state and reason.
	period = time.Minute
	// A token bucket limits the rate of log lines. It holds up to `burst` tokens, and gains linesInPeriod tokens in
	// each period. While a line waits for a token, further tasks that end in the same way are added to its count.
	burst, linesInPeriod = 30, 5
	// maxKinds limits the number of pending log lines, and so their memory to about 100 KiB. Beyond the limit, tasks
	// that would need a new line are all counted in one overflow line.
	maxKinds = 200
)

// Task describes a task that has ended.
type Task struct {
	Function, ID string
	// IsChild means that the task has a parent, which may handle its failure. It is false for a detached child.
	IsChild bool
	// After has the task's dependencies; nil if it has none.
	After *task.After
}

// kind is the key by which tasks are grouped into one log line.
type kind struct {
	function string
	state    task.State
	reason   string
	role     role
}

// line is a pending log line, which reports how many tasks have ended in the same way. `mixed` marks the overflow line,
// which counts unrelated tasks when too many lines are pending; its `kind` describes only its example task.
type line struct {
	kind
	exampleID string
	count     int
	mixed     bool
}

// Log counts the tasks that have ended without success, and its method Run logs the counts. Its methods may be called
// concurrently.
type Log struct {
	to   *slog.Logger
	wake chan struct{}

	mu sync.Mutex
	// waiting has the pending log lines, the oldest first, and byKind indexes them. The zero key is for the overflow
	// line, which counts all further tasks when too many lines are pending.
	waiting []*line
	byKind  map[kind]*line
}

// New returns a Log that writes nothing before Run.
func New(to *slog.Logger) *Log {
	return &Log{to: to, wake: make(chan struct{}, 1), byKind: map[kind]*line{}}
}

// Note counts a task's outcome for the log. It ignores tasks that have succeeded. It also ignores tasks that a caller
// or the handler has ended on purpose, for example by cancelling them. Note does not wait for the logger.
func (l *Log) Note(t Task, o *task.Outcome) {
	if o.State == task.Succeeded {
		return
	}
	k := kind{t.Function, o.State, reasonOf(o), roleOf(t, o)}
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
		l.byKind[key] = &line{kind: k, exampleID: t.ID, mixed: key != k}
		l.waiting = append(l.waiting, l.byKind[key])
		loop.Wake(l.wake)
	}
	l.byKind[key].count++
}

// Run writes lines until stop is closed.
func (l *Log) Run(stop <-chan struct{}) {
	ticker := time.NewTicker(period)
	defer ticker.Stop()
	// For the current period: how many more lines may be logged, and which groups of tasks already had their line.
	allowed, written := burst, map[kind]bool{}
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

// take removes and returns up to `most` pending log lines, the oldest first. Lines whose key is in `except` stay.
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
	case x.reason == task.CancelParentFinished:
		// Log these cancelled children as information, not as a warning. It is normal for a workflow to end before its
		// children: it may be cancelled, or may wait only for the first child to finish.
		message, level = "children were cancelled at the end of their parent", slog.LevelInfo
	case x.role == calledOff:
		message, level = "tasks were cancelled with a dependency that was cancelled or rejected", slog.LevelInfo
	}
	l.to.Log(context.Background(), level, message, "function", x.function, "task_id", x.exampleID, "count", x.count,
		"state", x.state.String(), "reason", x.reason, "do", nextStep(x.kind))
}
