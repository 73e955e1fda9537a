package task

import (
	"slices"
	"strings"

	"reparto/internal/text/clip"
)

// abridgedMessage is how many bytes of a message AbridgeAttempts leaves.
const abridgedMessage = 128

// AbridgeAttempts returns a copy of the attempts without their stacks, and with only the beginnings of
// their messages if cut is set. It keeps none of the removed texts in memory.
func AbridgeAttempts(attempts []Attempt, cut bool) []Attempt {
	attempts = slices.Clone(attempts)
	for i := range attempts {
		a := &attempts[i]
		if a.Failure == nil || a.Failure.Stack == "" && (!cut || len(a.Failure.Message) <= abridgedMessage) {
			continue
		}
		f := *a.Failure
		if cut {
			f.Message = clip.Valid(f.Message, abridgedMessage)
		}
		f.Message, f.Stack, f.Status = strings.Clone(f.Message), "", ""
		a.Failure = &f
	}
	return attempts
}

// CompleteAttempts returns a task's latest attempts, which may be abridged, with all that the stored ones
// add to them. trimmed is the result of TrimStacks. It modifies neither argument.
func CompleteAttempts(latest, stored []Attempt) (all []Attempt, trimmed int) {
	for _, a := range stored {
		if len(latest) == 0 || a.Number < latest[0].Number {
			all = append(all, a)
		}
	}
	for _, a := range latest {
		if i := slices.IndexFunc(stored, a.abridges); i >= 0 {
			a.Failure = stored[i].Failure
		}
		all = append(all, a)
	}
	all = all[max(len(all)-MaxAttemptsKept, 0):]
	return all, TrimStacks(all)
}

// abridges reports whether a has the same failure as whole, or a part of it.
func (a *Attempt) abridges(whole Attempt) bool {
	f, w := a.Failure, whole.Failure
	return a.Number == whole.Number && a.Token == whole.Token && f != nil && w != nil &&
		f.Stack == "" && f.Reason == w.Reason && strings.HasPrefix(w.Message, f.Message)
}
