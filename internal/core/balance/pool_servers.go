package balance

import (
	"slices"
	"time"

	"reparto/internal/core/balance/measure"
)

// CountAnswer counts the answer of an HTTP server to a call of a function. That server's worker may be at another
// balancer.
func (p *Pools) CountAnswer(now time.Time, function string, a measure.Answer) {
	f := p.core.functions[function]
	if f == nil {
		return
	}
	r := &f.pool
	p.httpBytes -= r.httpBytes()
	if r.statuses == nil {
		r.statuses, r.servers = new(measure.Statuses), new(measure.Servers)
	}
	r.statuses.Add(now, a.Status)
	r.servers.Add(now, a)
	p.httpBytes += r.httpBytes()
}

// httpBytes returns the memory of what is known of the function's HTTP servers.
func (r *poolRecord) httpBytes() int {
	return btoi(r.statuses != nil)*statusesBytes + r.servers.Bytes()
}

// serverLeft drops what is known of the HTTP server of a worker that has left.
func (p *Pools) serverLeft(f *function, workerID string) {
	if r := &f.pool; r.servers != nil {
		p.httpBytes -= r.httpBytes()
		r.servers.Leave(workerID)
		p.httpBytes += r.httpBytes()
	}
}

// addServerFacts adds the troubles of the function's HTTP servers to facts, which must have the failing workers.
func (p *Pools) addServerFacts(now time.Time, f *function, facts *PoolFacts) {
	servers := f.pool.servers
	if !servers.DenyOnlyStrangers(now) {
		facts.Denied = f.pool.statuses.Denials(now)
	}
	facts.DenyingServers = slices.DeleteFunc(servers.Denials(now), func(d measure.ServerDenials) bool {
		return p.takesNoTasks(d.WorkerID)
	})
	if facts.Failing != nil {
		return
	}
	facts.ServerErrors = slices.DeleteFunc(servers.Errors(now), func(e measure.ServerErrors) bool {
		explainsThem := func(w Failing) bool { return w.WorkerID == e.WorkerID || e.WorkerID == "" }
		return p.takesNoTasks(e.WorkerID) || slices.ContainsFunc(facts.FailingWorkers, explainsThem)
	})
}

// takesNoTasks reports whether a worker of this balancer drains or has paused.
func (p *Pools) takesNoTasks(workerID string) bool {
	ses := p.core.sessions.byWorker[workerID]
	return ses != nil && !ses.takesTasks()
}
