package journal

import "maps"

// StepKind is the argument of ID.Inner for a step.
const StepKind = 's'

// Repeat drops the failures of all steps, or of those with some names, as an operator's retry asks for. Those of steps
// that have been saved since stay, and so do the timeouts of waits.
func (j *Journal) Repeat(all bool, names, saved []string) {
	named, kept := j.failuresOf(names), j.failuresOf(saved)
	maps.DeleteFunc(j.failures, func(call ID, f *Failure) bool {
		return !kept[call] && (named[call] || all && !f.WaitTimeout)
	})
}

// failuresOf returns the failed calls with these names.
func (j *Journal) failuresOf(names []string) map[ID]bool {
	calls, wanted := map[ID]bool{}, map[string]bool{}
	for _, name := range names {
		wanted[name] = true
		first := ID(0).Inner(StepKind, name) // a failure from 0.5.0 has no name
		for try := 0; j.failures[first.Try(try)] != nil; try++ {
			calls[first.Try(try)] = true
		}
	}
	for call, f := range j.failures {
		calls[call] = calls[call] || wanted[f.Name]
	}
	return calls
}
