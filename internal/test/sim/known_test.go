package sim

import "slices"

// A knownFault is a way in which the product breaks promises. It fails no seed, and
// docs/start/promises.md names it. Delete its entry with its fix.
type knownFault struct {
	what     string
	promises []promise
	explains func(f *findings, about []*story) bool
}

var knownFaults []knownFault

// known returns the known fault that explains a finding, or nil. Nothing may change the history meanwhile.
func (f *findings) known(o finding) *knownFault {
	for i := range knownFaults {
		if k := &knownFaults[i]; slices.Contains(k.promises, o.promise) && k.explains(f, o.stories) {
			return k
		}
	}
	return nil
}
