package task

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"reparto/gen/reason"
)

var plainWord = regexp.MustCompile(`^[\w./:,@-][\w./:,@~-]*$`)

// RetryCommand returns a command line that retries a task, for a POSIX shell and within double quotes.
func RetryCommand(id string, options ...string) string {
	words := slices.Concat([]string{id}, options)
	if strings.HasPrefix(id, "-") {
		words = slices.Concat(options, []string{"--", id})
	}
	for i, word := range words {
		if !plainWord.MatchString(word) {
			words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return `"reparto retry ` + strings.Join(words, " ") + `"`
}

// NewKeysWarning follows each advice to retry from a name.
const NewKeysWarning = "--from gives the repeated steps new idempotency keys, " +
	"so a payment is made again even if only its reply was lost"

// FewNames lists the first of some names for a message, and counts the others.
func FewNames(names []string) string {
	if len(names) <= listedNames {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:listedNames], ", "), len(names)-listedNames)
}

// FailedIn returns the name of the call whose error has ended the task, or "".
func (r *Record) FailedIn() string {
	if r.Outcome.Failure == nil {
		return ""
	}
	return r.Outcome.Failure.Step
}

// AdviseRetry is CheckPlainRetry with the names between which the operator must choose.
func (r *Record) AdviseRetry(saves *Saves, failed []FailedStep) error {
	var choices []string
	offer := func(purpose, from string) {
		choice := purpose + ", use " + RetryCommand(r.ID, "--from", from)
		if names := r.NewKeys(saves, failed, from); len(names) > 0 {
			choice += " (new keys: " + FewNames(names) + ")"
		}
		choices = append(choices, choice)
	}
	failsAgain := func(f FailedStep) bool { return f.Name == r.FailedIn() && f.Kept && f.Names < len(saves.Steps) }
	if r.FailedIn() != "" && !slices.ContainsFunc(failed, failsAgain) {
		offer("to go on where it has failed", r.FailedIn())
	}
	if undone := saves.MaybeUndone(""); len(undone) > 0 {
		offer("to repeat all that followed the first clean-up, with its effects", undone[0])
	} else if len(choices) == 0 {
		offer("to repeat all that followed the first clean-up", saves.FirstCleanUp())
	}
	return StepErrorf(reason.CleanUpBegun, "the clean-ups of task %s may have undone its steps, "+
		"so name the first one to repeat: %s; %s", r.ID, strings.Join(choices, "; "), NewKeysWarning)
}

// FirstCleanUp returns the name of the task's first clean-up, or "".
func (s *Saves) FirstCleanUp() string {
	for i := range s.Steps {
		if s.Steps[i].Kind == CleanUp {
			return s.Steps[i].Name
		}
	}
	return ""
}

// namesBefore returns how many names a retry from this one keeps: all, unless it is saved.
func (s *Saves) namesBefore(from string) int {
	if i := indexOfStep(s.Steps, from); i >= 0 {
		return i
	}
	return len(s.Steps)
}

// NewKeys returns the steps and children that are known to have run, and that a retry from a name runs again. They
// get other idempotency keys then; see KeySeed.
func (r *Record) NewKeys(saves *Saves, failed []FailedStep, from string) (names []string) {
	keep := saves.namesBefore(from)
	settled := map[string]bool{"": true} // the names that are listed, or don't run again
	add := func(name string, runsAgain bool) {
		if runsAgain && !settled[name] {
			names = append(names, name)
		}
		settled[name] = true
	}
	for i, step := range saves.Steps {
		hasKey := step.Kind == PlainStep || step.Kind == ChildStep
		add(step.Name, hasKey && i >= keep)
	}
	for _, f := range failed {
		add(f.Name, !f.Kept || f.Names >= keep)
	}
	add(r.FailedIn(), true)
	for _, step := range saves.Steps { // the task may have ended between two tries
		add(BackoffStep(step.Name), step.Kind == Sleep)
	}
	return names
}

// KeptChildren returns the names of the children that stay failed in a retry from a name, which may be empty.
func (s *Saves) KeptChildren(from string) (names []string) {
	keep := s.namesBefore(from)
	for _, step := range s.Steps[:keep] {
		step.Handled = step.Handled && keep == len(s.Steps) // as in Rewind.keep
		if step.StaysFailed(keep) {
			names = append(names, step.Name)
		}
	}
	return names
}

// NeedsChild reports whether a plain retry of the task would use the outcome of the child with this ID.
func (s *Saves) NeedsChild(id string) bool {
	return slices.ContainsFunc(s.Steps, func(step Step) bool {
		return step.Kind == ChildStep && string(step.Value) == id && !step.StaysFailed(len(s.Steps))
	})
}
