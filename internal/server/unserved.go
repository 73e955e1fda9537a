package server

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"reparto/gen/reason"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/loop"
)

const (
	// unservedWait is how long a function's tasks must lack a worker before the first warning. The console's list of
	// problems uses the same time.
	unservedWait = 30 * time.Second
	// unservedPause is the time between two warnings about one function.
	unservedPause = 10 * time.Minute
	// unservedInterval is how often the balancer checks for functions that have queued tasks but no worker. Each check
	// warns of at most one function.
	unservedInterval = 10 * time.Second
)

// unserved warns if a function has had queued tasks but no worker for a long time. For example, an application renames
// a job while tasks are still queued under the old name. It also warns if the workers accept only smaller payloads
// than that of a queued task.
type unserved struct {
	log  *slog.Logger
	here functionPages
	// linked returns the number of free worker slots for each function at the other balancers to which this one can
	// forward tasks.
	linked func() map[string]int
	// example returns the ID of a queued task of a function, or "".
	example func(ctx context.Context, function string) string
}

// unservedFunction is a function whose queued tasks have lacked a worker at every check since it was first noticed.
type unservedFunction struct {
	name     string
	queued   int
	waited   time.Duration
	warnFrom time.Time
	// oversized is set if the function has workers, none of which accepts this task.
	oversized task.Oversized
}

func (s *Server) newUnserved() unserved {
	v := unserved{log: s.o.Log}
	v.here = func(after string) []dispatch.FunctionInfo { return s.dispatch.Functions(after, functionsPage) }
	v.linked = func() map[string]int {
		offered := map[string]int{}
		if s.link != nil {
			for _, peer := range s.link.Peers() {
				maps.Copy(offered, peer.Free)
			}
		}
		return offered
	}
	v.example = func(ctx context.Context, function string) string {
		ctx, cancel := context.WithTimeout(ctx, unservedInterval)
		defer cancel()
		q := task.Query{Function: function, State: task.Queued, Limit: 1}
		for {
			page, next, err := s.dispatch.ListTasks(ctx, q)
			if len(page) > 0 {
				return page[0].ID
			}
			if err != nil || next == "" { // the warning is still useful without the ID of an example
				return ""
			}
			q.Before = next
		}
	}
	return v
}

// watch checks at intervals for functions without a worker, and logs the warnings. It returns when ctx ends.
func (v unserved) watch(ctx context.Context) {
	var found []*unservedFunction
	for loop.Sleep(ctx, unservedInterval) {
		found = v.look(found)
		if len(found) == 0 {
			continue
		}
		f := slices.MinFunc(found, func(a, b *unservedFunction) int { return a.warnFrom.Compare(b.warnFrom) })
		if time.Now().Before(f.warnFrom) {
			continue
		}
		f.warnFrom = time.Now().Add(unservedPause)
		v.warn(ctx, f)
	}
}

func (v unserved) warn(ctx context.Context, f *unservedFunction) {
	if t := f.oversized; t.TaskID != "" {
		v.log.Warn("a task waits because no connected worker accepts a payload of its size",
			"function", f.name, "task_id", t.TaskID, "bytes", t.Bytes, "limit", t.Most, "do", task.RaiseWorkerLimit)
		return
	}
	v.log.Warn("tasks wait for a function that no worker offers",
		"function", f.name, "task_id", v.example(ctx, f.name), "count", f.queued, "waited", f.waited.Round(time.Second),
		"reason", reason.NoWorker, "do", "start a worker with a handler for exactly this name, or cancel the tasks")
}

// look returns the functions whose tasks lack a worker now. The argument is the result of the previous call.
func (v unserved) look(before []*unservedFunction) (found []*unservedFunction) {
	warnFrom := map[string]time.Time{}
	for _, f := range before {
		warnFrom[f.name] = f.warnFrom
	}
	linked := v.linked()
	for f := range v.here.all {
		_, isOffered := linked[f.Name]
		hasNoWorker := lacksWorker(f) && !isOffered
		hasOversized := f.Oversized.TaskID != "" && !f.Paused
		if !hasNoWorker && !hasOversized {
			continue
		}
		from, known := warnFrom[f.Name]
		if !known {
			from = time.Now().Add(unservedWait)
		}
		found = append(found, &unservedFunction{f.Name, f.Queued, f.OldestAge, from, f.Oversized})
	}
	return found
}

// lacksWorker reports whether a function has queued tasks and is not paused, but has no worker at this balancer.
func lacksWorker(f *dispatch.FunctionInfo) bool {
	waits := f.Queued > 0 && !f.Paused
	return waits && f.Workers == 0
}
