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
		"a reader misses the output of an attempt whose worker lost contact, and is shown no gap", // as with seed 38
		[]promise{wholeOutput},
		func(f *findings, about []*story) bool {
			s := about[0]
			return slices.ContainsFunc(s.readings, func(r reading) bool {
				return !r.skipped && slices.ContainsFunc(s.attempts, func(a *attempt) bool {
					hits := func(o *fault) bool { return o.hitsWorker() && o.target == a.worker }
					return a.result != "" && a.result == string(r.task.Result) && !f.history.calm(a.span, hits)
				})
			})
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
