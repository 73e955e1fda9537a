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
		"a peer starts a task whose deadline has passed while its assignment was stored", // as with seed 590019
		[]promise{inItsTime},
		func(f *findings, about []*story) bool {
			return f.plan.Link && slices.ContainsFunc(about[0].attempts, func(a *attempt) bool {
				deadline := f.history.at(about[0].task.ExpireAt)
				return deadline < a.from && a.from <= deadline+2*f.plan.StoreLatency+f.plan.tolerance()
			})
		},
	},
	{
		"a bulk retry revives a task although a newer one of its key arrives meanwhile", // as with seed 590019
		[]promise{latestWins},
		func(f *findings, about []*story) bool {
			return f.history.may([]actionKind{retryAll}, about[0], about[1].sent)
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
