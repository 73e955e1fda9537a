package task

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"reparto/gen/reason"
)

// Rewind is what a retry from a name changes in a finished task: it forgets that name and all later ones. Signals
// stay, and those that a forgotten step has taken are unread again. A retry with only a Repeat forgets no name.
type Rewind struct {
	// Run replaces that of the task, and Saves is what remains of its saves, without values; nil if all stay.
	Run   Run
	Saves *Saves
	// Notes must be written with the task's record.
	Notes []Note
}

// CheckPlainRetry returns a *StepError if the task has clean-ups. They run because it has not succeeded, and undo
// steps that a plain retry would take as done.
func (r *Record) CheckPlainRetry() error {
	if r.Run().CleanUps == 0 {
		return nil
	}
	return StepErrorf(reason.CleanUpBegun, "the clean-ups of task %s undo its steps, so it can't simply continue: "+
		"%s shows the choices", r.ID, RetryCommand(r.ID, "--dry-run"))
}

// maybeUndone returns the steps and children that a retry from a name keeps, although a clean-up may have undone
// them. A name that is not saved keeps all.
func (s *Saves) maybeUndone(from string) (names []string) {
	registered := false
	for _, step := range s.Steps {
		if step.Name == from {
			break
		}
		registered = registered || step.Kind == CleanUp
		if registered && (step.Kind.HasUserValue() || step.Kind == ChildStep) {
			names = append(names, step.Name)
		}
	}
	return names
}

// CleanUpIDs returns the IDs of the task's clean-ups.
func (s *Saves) CleanUpIDs() (ids []string) {
	for i := range s.Steps {
		if s.Steps[i].Kind == CleanUp {
			ids = append(ids, string(s.Steps[i].Value))
		}
	}
	return ids
}

// rewind returns the changes for the plan of a retry, without those of DropSignal and Repeat.
func (h *History) rewind(o Retry, p *RetryPlan) *Rewind {
	w, saves, keep := &Rewind{Run: h.Run()}, h.Saves, p.keep
	if o.From == "" {
		h.freeChildren(w, o)
		return w
	}
	if !h.Limits.NoRepeats {
		w.Run.Rewinds++
	}
	if !h.HasSaves { // the name is that of the failed step, and only the KeySeed changes
		w.Notes = p.cut.applyTo(&w.Run)
		return w
	}
	w.Saves = &Saves{
		Steps: slices.Clone(saves.Steps[:keep]), Signals: saves.Signals, Deleted: saves.Deleted,
		Outcomes: map[int]Input{},
	}
	forgotten := forgottenNames{}
	forgotten.add(o.From)
	for _, step := range saves.Steps[keep:] {
		forgotten.add(step.Name)
	}
	for i := range saves.Steps {
		if i < keep {
			w.keep(saves, i, forgotten, o)
		} else {
			w.forget(saves, i)
		}
	}
	w.Notes = append(w.Notes, WaitsNote(nil)) // it may name forgotten children
	w.Run.Names = keep
	w.Notes = append(w.Notes, p.cut.applyTo(&w.Run)...)
	w.Run.Inbox.Unread = 0
	for _, taker := range w.Saves.Takers() {
		if taker < 0 {
			w.Run.Inbox.Unread++
		}
	}
	return w
}

// freeChildren makes a retry that forgets no name run the failed children again that o.Repeat names.
func (h *History) freeChildren(w *Rewind, o Retry) {
	if !slices.ContainsFunc(o.Repeat.Steps, h.hasUnsuccessfulChild) {
		return
	}
	saves := h.Saves
	w.Saves = &Saves{
		Steps: slices.Clone(saves.Steps), Signals: saves.Signals, Deleted: saves.Deleted, Outcomes: map[int]Input{},
	}
	maps.Copy(w.Saves.Outcomes, saves.Outcomes)
	for i := range saves.Steps {
		w.rewindChild(i, len(saves.Steps), o)
	}
}

// namesBefore returns how many names a retry from this one keeps: all, unless it is saved.
func (s *Saves) namesBefore(from string) int {
	if i := indexOfStep(s.Steps, from); i >= 0 {
		return i
	}
	return len(s.Steps)
}

// hasTimeoutOf reports whether the task has saved the timeout of a wait.
func (s *Saves) hasTimeoutOf(name string) bool {
	waited := forgottenNames{}
	waited.add(name)
	return slices.ContainsFunc(s.Steps, func(step Step) bool { return waited.hasTimeout(step.Name) })
}

// checkFrom returns a *StepError unless the task can be retried from a name, which may be empty. The step whose error
// has ended the task was never saved, nor was a receive that still waited. These count as the last.
func (h *History) checkFrom(name string) error {
	saves := h.Saves
	if name == "" || name == FromEnd || name == h.FailedIn() {
		return nil
	}
	if indexOfStep(saves.Steps, name) >= 0 || saves.hasTimeoutOf(name) {
		return nil
	}
	if i := slices.IndexFunc(h.Failed, func(f FailedStep) bool { return f.Name == name }); i >= 0 {
		return h.errNotSaved(&h.Failed[i])
	}
	if len(saves.Steps) == 0 {
		return StepErrorf(reason.StepNotFound,
			"the task has saved nothing, so it has no step %.128q: retry it without a name", name)
	}
	var last []string
	for _, s := range saves.Steps[max(len(saves.Steps)-listedNames, 0):] {
		last = append(last, s.Name)
	}
	return StepErrorf(reason.StepNotFound, "the task has saved nothing under the name %.128q: "+
		"give one of its %d names, of which the last are %s", name, len(saves.Steps), strings.Join(last, ", "))
}

// listedNames is how many names a refusal offers.
const listedNames = 8

func indexOfStep(steps []Step, name string) int {
	return slices.IndexFunc(steps, func(s Step) bool { return s.Name == name })
}

func (w *Rewind) keep(saves *Saves, index int, forgotten forgottenNames, o Retry) {
	if in, ended := saves.Outcomes[index]; ended {
		w.Saves.Outcomes[index] = in
	}
	switch step := &w.Saves.Steps[index]; {
	case step.Kind == CleanUp, // it has run, and the next end needs another
		step.Kind == Sleep && forgotten.hasTimeout(step.Name):
		step.Restart = true
		w.Notes = append(w.Notes, step.Note(index))
	default:
		w.rewindChild(index, len(saves.Steps), o)
	}
}

// rewindChild applies Retry.rewound to a name that the task keeps. names is how many the task had before.
func (w *Rewind) rewindChild(index, names int, o Retry) {
	step := &w.Saves.Steps[index]
	after := o.rewound(*step, len(w.Saves.Steps), names)
	if after.Seen != step.Seen || after.Handled != step.Handled {
		*step = after
		w.Notes = append(w.Notes, step.Note(index))
	}
}

// rewound returns a child as it is after the retry, when the task has only the first of its names.
func (o Retry) rewound(child Step, kept, names int) Step {
	switch {
	case child.Seen == 0:
	case slices.Contains(o.Repeat.Steps, child.Name):
		child.Seen, child.Handled = 0, false
	case int(child.Seen) >= kept && kept < names: // what has followed the child's failure is forgotten
		child.Handled = child.StaysFailed(names)
		child.Seen = int32(kept)
	}
	return child
}

func (w *Rewind) forget(saves *Saves, index int) {
	step := &saves.Steps[index]
	w.Run.Bytes -= step.Bytes()
	if step.Kind == CleanUp {
		w.Run.CleanUps--
	}
	in, ended := saves.Outcomes[index]
	if ended {
		w.Run.Bytes -= OutcomeBytes(in.TaskID, in.LeastBytes())
	}
	w.Notes = append(w.Notes, ForgetName(index, ended)...)
}

// DropSignal deletes the signal that a receive has taken, or returns a *StepError if there is none. saves are
// those from before the retry.
func (w *Rewind) DropSignal(saves *Saves, name string) error {
	dropped, took := 0, false
	if i := indexOfStep(saves.Steps, name); i >= 0 {
		dropped, took = saves.Steps[i].TakenSignal()
	}
	if !took || dropped >= len(saves.Signals) {
		return NoSignalTaken(name)
	}
	w.Notes = append(w.Notes, w.Saves.Deleted.Add(&w.Run, saves.Signals[dropped:dropped+1])...)
	w.Saves.Signals = slices.Delete(slices.Clone(saves.Signals), dropped, dropped+1)
	w.Run.Inbox.Unread--
	for i := range w.Saves.Steps { // a receive for another name may have taken a later signal before
		step := &w.Saves.Steps[i]
		if signal, took := step.TakenSignal(); took && signal > dropped {
			w.Run.Bytes -= step.Bytes()
			step.Value = ReceiveValue(signal - 1)
			w.Run.Bytes += step.Bytes()
			w.Notes = append(w.Notes, step.Note(i))
		}
	}
	return nil
}

// NoSignalTaken returns the *StepError for a request to drop the signal of a name that has taken none.
func NoSignalTaken(name string) error {
	return StepErrorf(reason.StepNotFound,
		`%q has taken no signal: retry from the receive that has, which "reparto get" shows`, name)
}

// forgottenNames is the set of names that a Rewind removes. The sleep of a wait's timeout is saved before the name of
// that wait, and must begin anew with it; see TIMEOUTS in worker.proto.
type forgottenNames map[string]bool

// add adds a name, and what stands for it in a timeout whose name would be too long.
func (f forgottenNames) add(name string) {
	f[name] = true
	f[hashDigits([]byte(name), 32)] = true
}

var timeoutName = regexp.MustCompile(`^(.+)~timeout(/\d+)?$`)

// hasTimeout reports whether a sleep is the timeout of one of the names.
func (f forgottenNames) hasTimeout(sleep string) bool {
	m := timeoutName.FindStringSubmatch(sleep)
	return m != nil && f[m[1]]
}
