package task

import (
	"slices"
	"strings"

	"reparto/gen/reason"
)

// MaxRepeatSteps limits Repeat.Steps.
const MaxRepeatSteps = 100

// Repeat selects the failures that a retry runs again, although the handler has dealt with their errors.
type Repeat struct {
	All   bool     // all failed steps, but no child
	Steps []string // valid names of steps or children. A worker gets only those of steps.
}

// IsZero reports whether r selects nothing.
func (r Repeat) IsZero() bool { return !r.All && len(r.Steps) == 0 }

// Bytes returns about what r adds to an assignment.
func (r Repeat) Bytes() (n int) {
	const overhead = 16
	for _, name := range r.Steps {
		n += overhead + len(name)
	}
	return n
}

// StoredRepeat is a Repeat that a worker has yet to apply to the run journal.
type StoredRepeat struct {
	// Steps has a name in each line. Empty: all steps.
	Steps string
	// Attempt is RunJournal.Attempt at the retry; 0: there is no Repeat. An older balancer keeps these fields while it
	// runs the task, and the Repeat must not apply to the failures that follow.
	Attempt int32
}

func (s *StoredRepeat) appliesTo(j *RunJournal) bool { return s.Attempt != 0 && s.Attempt == j.Attempt }

// PendingRepeat returns what the next worker must apply to the run journal.
func (r Run) PendingRepeat() Repeat {
	switch {
	case !r.Repeat.appliesTo(&r.Journal):
		return Repeat{}
	case r.Repeat.Steps == "":
		return Repeat{All: true}
	}
	return Repeat{Steps: strings.Split(r.Repeat.Steps, "\n")}
}

// Repeats reports whether only a worker that can apply a Repeat may get the task.
func (t *Task) Repeats() bool {
	if t.Durable == nil || t.Durable.Run == nil {
		return t.ForeignRepeat
	}
	return t.Durable.Run.Repeat.appliesTo(&t.Durable.Run.Journal)
}

// hasUnsuccessfulChild reports whether name is that of a child for which the task has recorded no success.
func (h *History) hasUnsuccessfulChild(name string) bool {
	at := indexOfStep(h.Saves.Steps, name)
	return at >= 0 && h.Saves.Steps[at].Kind == ChildStep && h.Saves.Outcomes[at].State != Succeeded
}

// checkRepeat returns a *StepError for a name that is known to be of no failed step or child. The retry keeps so many
// names.
func (h *History) checkRepeat(names []string, keep int) error {
	var known []string
	for i := range h.Failed {
		known = append(known, h.Failed[i].Name)
	}
	for _, step := range h.Saves.Steps {
		if step.StaysFailed(len(h.Saves.Steps)) {
			known = append(known, step.Name)
		}
	}
	if last := h.FailedIn(); last != "" && !slices.Contains(known, last) {
		known = append(known, last)
	}
	for _, name := range names {
		switch saved := indexOfStep(h.Saves.Steps[:keep], name); {
		case h.hasUnsuccessfulChild(name):
		case saved >= 0:
			return h.errSaved(saved)
		case slices.Contains(known, name) || !h.Run().ListsAllFailures():
		case len(known) == 0:
			return StepErrorf(reason.StepNotFound,
				"the task has no failed step, so it can't repeat %q: retry it without a name", name)
		default:
			return StepErrorf(reason.StepNotFound, "the task has no failed step %q: name one that it has, such as %s",
				name, strings.Join(known[max(len(known)-listedNames, 0):], ", "))
		}
	}
	return nil
}

// AddRepeat makes the retry repeat failed steps, beside those of an earlier retry that no worker has applied yet. It
// returns a *StepError if these are too many.
func (w *Rewind) AddRepeat(repeat Repeat) error {
	if repeat.IsZero() {
		return nil
	}
	stored := StoredRepeat{Attempt: w.Run.Journal.Attempt}
	if earlier := w.Run.PendingRepeat(); repeat.All || earlier.All {
		w.Notes = append(w.Notes, w.Run.Failures.addRepeatsAfter(0)...)
	} else {
		names := slices.Concat(earlier.Steps, repeat.Steps)
		slices.Sort(names)
		names = slices.Compact(names)
		if len(names) > MaxRepeatSteps {
			return StepErrorf(reason.TooManySteps, "with those of an earlier retry, %d steps are to be repeated: "+
				"name at most %d, or repeat all failed steps", len(names), MaxRepeatSteps)
		}
		stored.Steps = strings.Join(names, "\n")
		w.Notes = append(w.Notes, w.Run.Failures.AddRepeats(repeat.Steps)...)
	}
	if w.Run.Journal.Records > 0 { // else any worker calls these steps
		w.Run.Repeat = stored
	}
	return nil
}
