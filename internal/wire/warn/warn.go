// Package warn logs warnings about calls that succeed, but will not do what the caller probably expects. The Go SDK
// uses this package, and so does the relay, which enqueues the tasks from an application's outbox table. Both thus have
// the same warnings and rate limits. A warning never contains a task's payload.
package warn

import (
	"cmp"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"time"

	pb "reparto/gen/reparto/v1"
)

const (
	// pause is how long a Log waits before it repeats the same warning about the same function.
	pause = 10 * time.Minute
	// linesPerMinute limits the total rate of warnings. That also limits the size of Log.written, the map of recent
	// warnings by which a Log detects repeats.
	linesPerMinute = 10
)

// Log writes warnings, and drops those that repeat. The zero value works, and its methods may be called concurrently.
type Log struct {
	// To is the logger for the warnings, or nil for slog.Default(). Set it before the first use.
	To *slog.Logger

	mu      sync.Mutex
	written map[subject]time.Time
}

type subject struct{ message, function string }

// Of returns the Log of a *client.Client. Package client assigns this variable, so that other packages reach the Log
// without an exported method of Client.
var Of func(client any) *Log

// Enqueued warns if an enqueue has created no task, because the ID belongs to an earlier task that has ended without
// success.
func (l *Log) Enqueued(function string, answer *pb.Enqueued) {
	state := answer.GetState()
	unsuccessful := state == pb.TaskState_TASK_STATE_FAILED || state == pb.TaskState_TASK_STATE_CANCELLED ||
		state == pb.TaskState_TASK_STATE_EXPIRED
	if !answer.GetExisted() || !unsuccessful {
		return
	}
	l.write("nothing was enqueued: the ID belongs to a task that has ended without success", function,
		"task_id", answer.GetTaskId(), "state", strings.TrimPrefix(state.String(), "TASK_STATE_"),
		"do", "use a new ID, or delete that task first; to run it again now, retry it")
}

// OnlyUnfinished is the warning for a bulk delete that has matched only unfinished tasks, which can't be deleted.
const OnlyUnfinished = "nothing is deleted: the filter selects only unfinished tasks"

// NothingDeleted warns that a bulk delete has deleted nothing, because its filter selects only unfinished tasks. id is
// the ID of one such task, or empty.
func (l *Log) NothingDeleted(function, id string) {
	l.write(OnlyUnfinished, function, "task_id", id,
		"do", "if they should not run, call CancelTasks with this filter; cancelled tasks can be deleted")
}

// PlainStubs warns that the calls of Client.Conn do not share a stream. It has no rate limit, so call it once.
func (l *Log) PlainStubs() {
	cmp.Or(l.To, slog.Default()).Warn(
		"stubs on Client.Conn make plain calls, since the program has supplied the connection or dial options",
		"do", "if their interceptors and credentials may be skipped, make the client with client.WithStubsOnStream")
}

func (l *Log) write(message, function string, args ...any) {
	if l.admit(subject{message, function}) {
		cmp.Or(l.To, slog.Default()).Warn(message, append([]any{"function", function}, args...)...)
	}
}

// admit reports whether a line may be written now, and if so records it.
func (l *Log) admit(s subject) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Sub(l.written[s]) < pause {
		return false
	}
	maps.DeleteFunc(l.written, func(_ subject, at time.Time) bool { return now.Sub(at) >= pause })
	recent := 0
	for _, at := range l.written {
		if now.Sub(at) < time.Minute {
			recent++
		}
	}
	if recent >= linesPerMinute {
		return false
	}
	if l.written == nil {
		l.written = map[subject]time.Time{}
	}
	l.written[s] = now
	return true
}
