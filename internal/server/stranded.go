package server

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"reparto/internal/engine/cluster"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/loop"
	"reparto/internal/wire/remedy"
)

const (
	// strandedLooks is how many checks in a row must find that a function has queued tasks but no worker, before the
	// balancer warns. By default the checks span 35 s. That avoids a false alarm during a deploy, when the workers may
	// stay with the old balancer until its drain timeout.
	strandedLooks = 8
	// strandedPause is the least time between two warnings that tasks wait here while their workers are connected only
	// to other balancers.
	strandedPause = 10 * time.Minute
	// functionsPage is how many functions are listed at a time.
	functionsPage = 1000
)

// stranded warns if tasks wait at this balancer while their workers are connected only to other balancers, and
// forwarding between balancers (--link) is off. For example, all clients and workers connect to balancer A. Balancer B
// still gets tasks from the shared outbox table, and has no worker to run them.
type stranded struct {
	log              *slog.Logger
	interval         time.Duration // the time between two checks
	here, everywhere functionPages
}

// functionPages returns one page of the list of functions, starting after the given name. A full page has functionsPage
// entries.
type functionPages func(after string) []dispatch.FunctionInfo

// all yields each function.
func (p functionPages) all(yield func(*dispatch.FunctionInfo) bool) {
	for page := p(""); ; page = p(page[len(page)-1].Name) {
		for i := range page {
			if !yield(&page[i]) {
				return
			}
		}
		if len(page) < functionsPage {
			return
		}
	}
}

// watchStranded warns of tasks that are stuck here, because every worker that could run them is connected to another
// balancer, and the balancers don't exchange tasks. It returns when ctx ends.
func (s *Server) watchStranded(ctx context.Context) {
	v := stranded{log: s.o.Log, interval: cmp.Or(s.o.Cluster.Lease, cluster.DefaultLease) / 3}
	v.here = func(after string) []dispatch.FunctionInfo { return s.dispatch.Functions(after, functionsPage) }
	v.everywhere = func(after string) []dispatch.FunctionInfo {
		return s.cluster.Load(ctx, after, functionsPage).Functions
	}
	v.watch(ctx)
}

func (v stranded) watch(ctx context.Context) {
	var looks map[string]int
	for loop.Sleep(ctx, v.interval) {
		looks = v.look(looks)
		function := v.servedElsewhere(looks)
		if function != "" {
			v.log.Warn("tasks at this balancer find no worker: their workers are at other balancers, and there is no link",
				"function", function, "do", remedy.ReachWorkers)
			clear(looks)
			loop.Sleep(ctx, strandedPause)
		}
	}
}

// look returns the functions whose tasks lack a worker at this balancer, each with the number of consecutive checks
// that have found no worker. The argument is the result of the previous check.
func (v stranded) look(before map[string]int) map[string]int {
	looks := map[string]int{}
	for f := range v.here.all {
		if lacksWorker(f) {
			looks[f.Name] = before[f.Name] + 1
		}
	}
	return looks
}

// servedElsewhere returns a function that has long lacked a worker here, but has workers at a different balancer, or ""
// if there is none. `looks` counts, for each function, the consecutive checks that found no worker. To save requests,
// the other balancers are asked only when a count reaches a multiple of strandedLooks.
func (v stranded) servedElsewhere(looks map[string]int) string {
	due := map[string]bool{}
	for name, n := range looks {
		if n%strandedLooks == 0 {
			due[name] = true
		}
	}
	if len(due) == 0 {
		return ""
	}
	for f := range v.everywhere.all {
		if due[f.Name] && f.Workers > 0 {
			return f.Name
		}
	}
	return ""
}
