package task

import (
	"fmt"
	"slices"
	"strings"

	"reparto/gen/reason"
	"reparto/internal/text/shell"
)

// This file writes the retry commands that errors and explanations advise. Each command is followed by what it would
// repeat or forget.

// maxAdvice is the length in bytes above which the api would shorten a refusal, and so damage its commands.
const maxAdvice = 1024

const newKeysWarning = "with a new idempotency key, a payment is made again even if only its reply was lost"

// RetryCommand returns the shell.Command that retries a task.
func RetryCommand(id string, flags ...string) string {
	return shell.Command("retry", []string{id}, flags...)
}

func (o Retry) flags() (flags []string) {
	add := func(used bool, words ...string) {
		if used {
			flags = append(flags, words...)
		}
	}
	add(o.From != "", "--from", o.From)
	add(o.DropSignal, "--drop-signal")
	add(o.Repeat.All, "--repeat-failed")
	for _, name := range o.Repeat.Steps {
		flags = append(flags, "--repeat", name)
	}
	return flags
}

// FewNames lists the first of some names for a message, and counts the others.
func FewNames(names []string) string { return firstNames(names, listedNames) }

func firstNames(names []string, most int) string {
	switch {
	case len(names) <= most:
		return strings.Join(names, ", ")
	case most == 0:
		return fmt.Sprintf("%d, see --dry-run", len(names))
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}

// choice is a retry that a message advises. purpose is the text before its command.
type choice struct {
	purpose string
	Retry
}

// offer returns the text of an advice: the introduction, and each choice with its command and caveats. To stay within
// maxAdvice, it lists fewer names, and then only the first choice.
func (h *History) offer(introduction string, choices ...choice) (text string) {
	var plans []*RetryPlan
	warning := ""
	for _, c := range choices {
		p := h.effects(c.Retry)
		plans = append(plans, p)
		mayLackKeys := p.Interrupted || p.overlap || c.From == FromEnd // the error may not name its step
		if len(p.NewKeys) > 0 || mayLackKeys {
			warning = "; " + newKeysWarning
		}
	}
	for _, most := range []int{listedNames, 2, 0} {
		var parts []string
		for i, c := range choices {
			parts = append(parts, c.purpose+" "+RetryCommand(h.ID, c.flags()...)+h.caveats(c.Retry, plans[i], most))
		}
		text = introduction + strings.Join(parts, "; ") + warning
		if len(text) <= maxAdvice {
			return text
		}
	}
	if len(choices) > 1 {
		return h.offer(introduction, choices[0])
	}
	return text
}

// caveats returns what a reader must know of a plan, in parentheses; "" if it is harmless.
func (h *History) caveats(o Retry, p *RetryPlan, mostNames int) string {
	var parts []string
	list := func(label string, names []string) {
		if len(names) > 0 {
			parts = append(parts, label+": "+firstNames(names, mostNames))
		}
	}
	list("repeats what has succeeded", p.Repeated)
	list("starts deleted children anew", p.DeletedChildren)
	list("forgets kept failures", p.ForgottenFailures)
	list("clean-ups that have run", p.CleanUps)
	list("takes as done what a clean-up may have undone", p.MaybeUndone)
	list("new keys", p.NewKeys)
	if p.Interrupted {
		parts = append(parts, "an interrupted step gets a new key")
	}
	if p.overlap {
		parts = append(parts, "steps have overlapped, so kept failures may run again, and more steps may get new keys")
	}
	if p.Incomplete {
		parts = append(parts, "not all effects are known")
	}
	if h.checkLimits(o, p) != nil {
		parts = append(parts, "needs an administrator")
	}
	if len(parts) == 0 {
		return ""
	}
	return " (" + strings.Join(parts, "; ") + ")"
}

// resumption returns the retry that lets the task continue and repeats the least work. It also repeats the failures
// that repeat selects.
func (h *History) resumption(repeat Repeat) Retry {
	o, steps := Retry{Repeat: repeat}, h.Saves.Steps
	if h.Run().CleanUps == 0 || len(steps) == 0 {
		return o
	}
	o.From = h.FailedIn()
	switch at := indexOfStep(steps, o.From); {
	case h.MayNeedRollback() && !h.failedInReceive(): // the old code can use all that is saved
		o.From = FromEnd
	case at >= 0 && steps[at].StaysFailed(len(steps)) && repeat.IsZero():
		return h.restartOfKeptChild(at)
	case o.From == "", at >= 0 && !steps[at].Kind.TakesSignals(): // a failed child continues, and a value stays
		o.From = FromEnd
	case h.keepsFailureOf(o.From) && repeat.IsZero():
		o.Repeat.Steps = []string{o.From}
	}
	return h.unblocked(o)
}

// restartOfKeptChild returns the retry that runs a failed child again, after the handler has gone on without it.
func (h *History) restartOfKeptChild(index int) Retry {
	name := h.Saves.Steps[index].Name
	var alone RetryPlan
	alone.continueChild(h, index, "")
	// A child that a descendant blocks would fail again, and be kept again. To replace the last name repeats no other.
	isLast := index == len(h.Saves.Steps)-1
	if alone.blocked != nil && (alone.blocked.ParentID() != h.ID || isLast) {
		return h.unblocked(Retry{From: name})
	}
	return h.resumption(Repeat{Steps: []string{name}})
}

// unblocked returns o, unless a child would block that retry of a task with clean-ups. Such a child can't be repaired
// on its own, so unblocked then returns a retry from the child's name.
func (h *History) unblocked(o Retry) Retry {
	p := h.effects(o)
	if p.blocked == nil || h.Run().CleanUps == 0 {
		return o
	}
	from, repeat := h.Saves.Steps[p.blockedAt].Name, o.Repeat
	repeat.Steps = slices.DeleteFunc(slices.Clone(repeat.Steps), func(name string) bool { return name == from })
	return Retry{From: from, Repeat: repeat}
}

// AdviseResumption returns purpose, and the commands that continue the task.
func (h *History) AdviseResumption(purpose string) string {
	return h.offer("", h.continuations(purpose, Repeat{})...)
}

// continuations returns the resumption. If a clean-up may have undone steps, only the reader knows whether these must
// run again, so it also returns the retry that repeats them.
func (h *History) continuations(purpose string, repeat Repeat) []choice {
	least := h.resumption(repeat)
	undone := h.Saves.maybeUndone(least.From)
	if len(undone) == 0 {
		return []choice{{purpose, least}}
	}
	all := h.unblocked(Retry{From: undone[0], Repeat: least.Repeat})
	return []choice{
		{purpose, least},
		{"but if a step was undone, you need to repeat all that followed the first clean-up, so use", all},
	}
}

// AdviseDrop returns purpose, and the command that deletes the signal that a receive has taken.
func (h *History) AdviseDrop(purpose, receive string) string {
	return h.offer("", choice{purpose, Retry{From: receive, DropSignal: true}})
}

// MayNeedRollback reports whether the task has failed as it does if its code does not fit what it has saved. Its kept
// failures are then not the cause, and to repeat one could pay beside its fallback.
func (h *History) MayNeedRollback() bool {
	return slices.Contains(misfitReasons, reason.Reason(h.Reason()))
}

var misfitReasons = []reason.Reason{
	reason.InvalidPayload, reason.StepValueInvalid, reason.StepNameReused, reason.StepOutcomeChanged,
}

// failedInReceive reports whether a malformed signal has ended the task.
func (h *History) failedInReceive() bool {
	at := indexOfStep(h.Saves.Steps, h.FailedIn())
	return h.Reason() == string(reason.StepValueInvalid) && at >= 0 && h.Saves.Steps[at].Kind.TakesSignals()
}

// Advice returns a sentence for each kind of failure that a plain retry does not get past.
func (h *History) Advice() (sentences []string) {
	p, steps := h.effects(Retry{}), h.Saves.Steps
	if h.MayNeedRollback() && len(p.KeptFailures)+len(p.KeptChildren) > 0 {
		return []string{"If a deploy has changed its code, roll that back before you retry. " +
			"Repeat no kept failure, since a fallback may have done its work."}
	}
	if name := h.culpritAmong(p.KeptFailures); name != "" {
		purpose := conditionsOfRepeat(name) + ", repeat that step with"
		sentences = append(sentences, h.offer("", choice{purpose, h.resumption(Repeat{Steps: []string{name}})})+".")
	}
	if at := indexOfStep(steps, h.culpritAmong(p.KeptChildren)); at >= 0 {
		purpose := conditionsOfRepeat(steps[at].Name) + ", run that child again with"
		sentences = append(sentences, h.offer("", choice{purpose, h.restartOfKeptChild(at)})+".")
	}
	if p.blocked != nil && p.blocked.Saves != nil && h.Run().CleanUps == 0 {
		purpose := "The child " + p.BlockedChildren[0] + " has clean-ups, so only its own retry continues it:"
		sentences = append(sentences, p.blocked.AdviseResumption(purpose)+".")
	}
	return sentences
}

// conditionsOfRepeat begins the advice to repeat a kept failure. The reason of a task does not always show a bad
// deploy: the new code may have wrapped the saved error, or may no longer catch the failure of a child.
func conditionsOfRepeat(name string) string {
	return "If a deploy has changed how the handler treats errors, roll back, and repeat nothing. " +
		"Otherwise, if nothing else has done the work of " + name
}

// culpritAmong returns the name whose error has ended the task, or the first one if that is unknown. It returns "" if
// another step has ended the task: the handler has then dealt with these failures, perhaps by a fallback.
func (h *History) culpritAmong(names []string) string {
	switch name := h.FailedIn(); {
	case slices.Contains(names, name):
		return name
	case name == "" && len(names) > 0:
		return names[0]
	}
	return ""
}

// errNeedsName refuses to retry a task with clean-ups without a name.
func (h *History) errNeedsName(repeat Repeat) error {
	if err := h.checkRepeat(repeat.Steps, len(h.Saves.Steps)); err != nil {
		repeat = Repeat{}
	}
	choices := h.continuations("to go on where it has failed, use", repeat)
	introduction := "the clean-ups of task " + h.ID + " may have undone its steps, so name the first one to repeat: "
	return &StepError{reason.CleanUpBegun, h.offer(introduction, choices...)}
}

// errNotSaved refuses a retry from a failed step, which has no place among the saved names.
func (h *History) errNotSaved(f *FailedStep) error {
	repeat := Repeat{Steps: []string{f.Name}}
	choices := []choice{{"to call it again, use", h.resumption(repeat)}}
	if f.Names >= 0 && f.Names < len(h.Saves.Steps) {
		all := Retry{From: h.Saves.Steps[f.Names].Name, Repeat: repeat}
		choices = append(choices, choice{"to also forget what the task has saved since, use", all})
	}
	introduction := fmt.Sprintf("step %q has failed, so nothing is saved under its name: ", f.Name)
	return &StepError{reason.StepNotFound, h.offer(introduction, choices...)}
}

// errSaved refuses a --repeat of a name that is saved, and is no failed child. index is its place among the steps.
func (h *History) errSaved(index int) error {
	step := &h.Saves.Steps[index]
	all := Retry{From: step.Name}
	if h.keepsFailureOf(h.FailedIn()) { // the task would end with it again
		all.Repeat.Steps = []string{h.FailedIn()}
	}
	c := choice{"to repeat it and all that followed, use", all}
	return &StepError{reason.StepNotFound, h.offer(fmt.Sprintf("%q is saved, so it is no failed step: ", step.Name), c)}
}
