package detect

import (
	"strings"
	"time"

	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/problem"
	"reparto/internal/wire/forward"
	"reparto/internal/wire/method"
)

// detectPool reports why a function loses calls.
func detectPool(found problem.Findings, pool *dispatch.PoolFacts, b Balancer) {
	fact := func(kind problem.Kind, details ...any) problem.Fact {
		return problem.Fact{Kind: kind, Function: pool.Function, Details: problem.Details(details...)}
	}
	inFile := func() bool {
		_, inFile := b.FunctionLimits(pool.Function)
		return inFile
	}
	if o := pool.Overloaded; o != nil {
		found.Add(fact(problem.Overloaded, "waited", problem.Rounded(o.Waited), "hung_up", o.HungUp,
			"max_wait", o.MaxWait, "limits_in_file", inFile()))
	}
	if s := pool.TooManySlots; s != nil {
		found.Add(fact(problem.TooManySlots, "worker_id", s.WorkerID, "slots", s.Slots,
			"took_alone", problem.Rounded(s.Alone), "took_lately", problem.Rounded(s.Lately),
			"max_running", s.MaxRunning, "balance", "least-busy", "max_wait", s.MaxWait, "limits_in_file", inFile()))
	}
	if pool.ReachedMaxWait > 0 {
		found.Add(fact(problem.MaxWait, "max_wait", pool.ReachedMaxWait))
	}
	if pool.Unserved {
		found.Add(fact(problem.Unserved, append(absence(pool), "paused", pool.Paused)...))
	}
	if pool.TimesOut && !pool.HasKnownTrouble() {
		found.Add(fact(problem.Timeouts))
	}
	if r := pool.Refusing; r != nil {
		found.Add(withError(fact(problem.Refusing, "refused", r.Refused, "calls", r.Calls), r.Latest))
	}
	if d := pool.Denied; d != nil {
		f := fact(problem.Denied, "count", d.Count, "status", d.Status)
		f.For = d.For
		found.Add(f)
	}
	detectServerErrors(found, pool)
	detectDenyingServers(found, pool)
	if failing := pool.Failing; failing != nil {
		found.Add(withError(fact(problem.FunctionFailing), failing.Latest))
	}
	for _, w := range pool.FailingWorkers {
		f := withError(fact(problem.WorkerFailing), w.Latest)
		f.Subject, f.Details = w.WorkerID, append(f.Details, problem.Details("passed_over", w.PassedOver)...)
		found.Add(f)
	}
}

// detectServerErrors reports that HTTP servers answer many requests with a status from 500.
func detectServerErrors(found problem.Findings, pool *dispatch.PoolFacts) {
	for _, e := range pool.ServerErrors {
		found.Add(problem.Fact{
			Kind: problem.ServerErrors, Function: pool.Function, Subject: e.WorkerID,
			Details: problem.Details("count", e.Errors, "requests", e.Answers, "status", e.Status),
		})
	}
}

// detectDenyingServers reports the HTTP servers that deny the callers which the other servers accept.
func detectDenyingServers(found problem.Findings, pool *dispatch.PoolFacts) {
	for _, d := range pool.DenyingServers {
		found.Add(problem.Fact{
			Kind: problem.ServerDenies, Function: pool.Function, Subject: d.WorkerID,
			Details: problem.Details("count", d.Count, "status", d.Status),
		})
	}
}

// relayedSettings reports that the calls of a gRPC method miss its pause or limits, since they go to its route.
func relayedSettings(pool *dispatch.PoolFacts) problem.Fact {
	details := problem.Details("route", method.RouteOf(pool.Function), "paused", pool.Paused)
	return problem.Fact{Kind: problem.RelayedSettings, Function: pool.Function, Details: details}
}

// absence returns the details that say why a function has no worker, and which one has left last.
func absence(pool *dispatch.PoolFacts) []any {
	details := causeOfAbsence(pool)
	if last := pool.LastWorker; last != nil {
		details = append(details, "last_worker", last.WorkerID, "left_ago", last.Ago.Round(time.Second))
	}
	return details
}

// causeOfAbsence returns the details that say what would bring a function a worker.
func causeOfAbsence(pool *dispatch.PoolFacts) []any {
	switch {
	case pool.WorkersPaused:
		return []any{"workers_paused", true}
	case pool.LacksRelay:
		return []any{"lacks_relay", true}
	case forward.IsFunction(pool.Function):
		return []any{"server", strings.TrimPrefix(pool.Function, forward.Prefix)}
	}
	return nil
}

// withError adds the latest error of a pool, which may be nil.
func withError(f problem.Fact, e *dispatch.RecentError) problem.Fact {
	if e == nil {
		return f
	}
	f.Details = append(f.Details, problem.Details("task_id", e.TaskID, "reason", e.Reason)...)
	if e.Outcome == dispatch.CallTimedOut {
		f.Details = append(f.Details, problem.Details("timed_out", true)...)
	}
	f.Errors = []problem.Error{{
		WorkerID: e.WorkerID, Reason: e.Reason, Type: e.Type, Message: e.Message, At: time.Now().Add(-e.Ago),
	}}
	return f
}

// detectWorkers reports the workers whose handlers hang, and those that are lost again and again.
func detectWorkers(found problem.Findings, facts dispatch.Facts) {
	hung, lost := facts.Workers()
	for _, h := range hung {
		found.Add(problem.Fact{
			Kind: problem.HungHandlers, Function: h.Function, Subject: h.WorkerID, For: h.For,
			Details: problem.Details("task_id", h.WaitingTaskID, "count", h.Hung, "slots", h.Slots),
		})
	}
	for _, l := range lost {
		found.Add(problem.Fact{
			Kind: problem.WorkerLost, Subject: l.WorkerID,
			Details: problem.Details("host", l.Host, "count", l.Losses, "ago", problem.Rounded(l.Ago), "reason", l.Reason),
		})
	}
}
