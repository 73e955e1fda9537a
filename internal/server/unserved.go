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
	// unservedWait is how long a function's tasks lack a worker before the first warning, as in the console's Problems.
	unservedWait = 30 * time.Second
	// unservedPause is the time between two warnings about one function.
	unservedPause = 10 * time.Minute
	// unservedInterval is the time between two looks. Each look warns of one function at most.
	unservedInterval = 10 * time.Second
)

// unserved warns of tasks that have long waited for a function without a worker, as after a job was renamed.
type unserved struct {
	log  *slog.Logger
	here functionPages
	// linked returns the functions that have workers at linked balancers, with their free slots.
	linked func() map[string]int
	// example returns the ID of a queued task of a function, or "".
	example func(ctx context.Context, function string) string
}

// unservedFunction has lacked a worker in each look since it was first found.
type unservedFunction struct {
	name     string
	queued   int
	waited   time.Duration
	warnFrom time.Time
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
			if err != nil || next == "" { // the warning is of use without an ID
				return ""
			}
			q.Before = next
		}
	}
	return v
}

// watch returns when ctx ends.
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
		v.log.Warn("tasks wait for a function that no worker offers",
			"function", f.name, "task_id", v.example(ctx, f.name), "count", f.queued, "waited", f.waited.Round(time.Second),
			"reason", reason.NoWorker, "do", "start a worker with a handler for exactly this name, or cancel the tasks")
	}
}

// look returns the functions whose tasks lack a worker now. before is its previous result.
func (v unserved) look(before []*unservedFunction) (found []*unservedFunction) {
	warnFrom := map[string]time.Time{}
	for _, f := range before {
		warnFrom[f.name] = f.warnFrom
	}
	linked := v.linked()
	for f := range v.here.all {
		if _, isOffered := linked[f.Name]; isOffered || !lacksWorker(f) {
			continue
		}
		from, known := warnFrom[f.Name]
		if !known {
			from = time.Now().Add(unservedWait)
		}
		found = append(found, &unservedFunction{f.Name, f.Queued, f.OldestAge, from})
	}
	return found
}

// lacksWorker reports whether tasks of a function could start, if this balancer had a worker for it.
func lacksWorker(f *dispatch.FunctionInfo) bool {
	waits := f.Queued > 0 && !f.Paused
	return waits && f.Workers == 0
}
