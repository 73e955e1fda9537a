package sim

import "slices"

// A knownFault is a way in which the product breaks promises. It fails no seed, and
// docs/start/promises.md names it. Delete its entry with its fix.
type knownFault struct {
	what     string
	promises []promise
	explains func(f *findings, about []*story) bool
}

var knownFaults = []knownFault{
	{
		"a bulk retry does not see a newer task that was submitted, or is deleted",
		[]promise{latestWins},
		func(f *findings, about []*story) bool {
			older, newer := about[0], about[1]
			return f.history.may([]actionKind{retryAll}, older, always) && (newer.submitted || f.mayBeGone(newer, older.attempts[len(older.attempts)-1].from))
		},
	},
	{
		"a join keeps the failure of a dependency that was retried, and is deleted",
		[]promise{afterDependencies},
		func(f *findings, about []*story) bool {
			join, dependency := about[0], about[1]
			return join.task.After.Always && f.history.may(retries, dependency, always) && len(join.attempts) > 0 && f.mayBeGone(dependency, join.attempts[len(join.attempts)-1].from)
		},
	},
	{
		"the next holder of a task does not reach its cancelled attempt, and frees its place",
		[]promise{cancelArrives, strictOrder, limitsHold},
		func(f *findings, about []*story) bool {
			moves := func(o *fault) bool { return !o.hitsWorker() && (o.kind == down || o.hitsStore()) }
			return slices.ContainsFunc(about, func(s *story) bool {
				return slices.ContainsFunc(s.attempts, func(a *attempt) bool {
					return !f.history.calm(a.span, moves) && (a.cancelled != never || f.history.may(cancels, s, a.span))
				})
			})
		},
	},
	{
		"a home that does not answer holds up the requests that a client's tasks share",
		[]promise{troubleStaysApart},
		func(f *findings, about []*story) bool {
			sent := about[0].sent
			return f.plan.Balancers > 1 && !f.history.calm(span{sent.from - recovery, sent.to}, func(o *fault) bool { return !o.hitsWorker() })
		},
	},
}

// known returns the known fault that explains a finding, or nil. Nothing may change the history meanwhile.
func (f *findings) known(o finding) *knownFault {
	for i := range knownFaults {
		if k := &knownFaults[i]; slices.Contains(k.promises, o.promise) && k.explains(f, o.stories) {
			return k
		}
	}
	return nil
}
