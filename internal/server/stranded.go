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
	// strandedLooks is how many looks in a row must find a function's tasks without a worker. With the default lease
	// they span 35 s, which outlasts the default drain of a balancer that this one replaces.
	strandedLooks = 8
	// strandedPause is the least time between two warnings.
	strandedPause = 10 * time.Minute
	// functionsPage is how many functions are listed at a time.
	functionsPage = 1000
)

// stranded warns if tasks wait at a balancer without a link, while only other balancers have their workers. Relays
// take turns, so such a balancer gets tasks even if no client knows it.
type stranded struct {
	log              *slog.Logger
	interval         time.Duration // between two looks
	here, everywhere functionPages
}

// functionPages returns up to functionsPage functions after a name.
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

// watchStranded returns when ctx ends.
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

// look returns the functions whose tasks lack a worker here, each with the number of looks in a row that have found so.
func (v stranded) look(before map[string]int) map[string]int {
	looks := map[string]int{}
	for f := range v.here.all {
		if lacksWorker(f) {
			looks[f.Name] = before[f.Name] + 1
		}
	}
	return looks
}

// servedElsewhere returns a function that has waited for strandedLooks and has workers at another balancer, or "". It
// asks the other balancers only once in so many looks of a function.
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
