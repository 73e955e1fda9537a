package task

import (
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
		"name the first step to repeat, as in %s; %s", r.ID, RetryCommand(r.ID, "--from", "NAME"), NewKeysWarning)
}

// MaybeUndone returns the steps and children that a retry from a name keeps, although a clean-up may have undone
// them. A name that is not saved keeps all.
func (s *Saves) MaybeUndone(from string) (names []string) {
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

// Rewind prepares a retry from a name, or returns a *StepError if the task has no such name. saves are all of
// the task's; their values may have been dropped.
func (r *Record) Rewind(saves *Saves, failed []FailedStep, name string) (*Rewind, error) {
	keep, err := r.indexToRewindTo(saves, name)
	if err != nil {
		if i := slices.IndexFunc(failed, func(f FailedStep) bool { return f.Name == name }); i >= 0 {
			return nil, r.errNotSaved(&failed[i], saves.Steps)
		}
		return nil, err
	}
	if !r.HasSaves { // the name is that of the failed step, and only the KeySeed changes
		w := &Rewind{Run: r.Run()}
		w.Run.Rewinds++
		return w, nil
	}
	w := &Rewind{Run: r.Run(), Saves: &Saves{
		Steps: slices.Clone(saves.Steps[:keep]), Signals: saves.Signals, Deleted: saves.Deleted,
		Outcomes: map[int]Input{},
	}}
	forgotten := forgottenNames{}
	forgotten.add(name)
	for _, step := range saves.Steps[keep:] {
		forgotten.add(step.Name)
	}
	for i := range saves.Steps {
		if i < keep {
			w.keep(saves, i, forgotten)
		} else {
			w.forget(saves, i)
		}
	}
	w.Notes = append(w.Notes, WaitsNote(nil)) // it may name forgotten children
	w.Notes = append(w.Notes, w.Run.Failures.addRepeatsAfter(keep)...)
	w.Run.Names = keep
	w.Run.Rewinds++
	w.Run.Journal.Outdated = w.Run.Journal.Records > 0
	w.Run.Inbox.Unread = 0
	for _, taker := range w.Saves.Takers() {
		if taker < 0 {
			w.Run.Inbox.Unread++
		}
	}
	return w, nil
}

// indexToRewindTo returns how many names stay. The step whose error has ended the task was never saved, nor
// was a receive that still waited. These count as the last.
func (r *Record) indexToRewindTo(saves *Saves, name string) (int, error) {
	if i := indexOfStep(saves.Steps, name); i >= 0 {
		return i, nil
	}
	if f := r.Outcome.Failure; f != nil && f.Step == name {
		return len(saves.Steps), nil
	}
	waited := forgottenNames{}
	waited.add(name)
	if slices.ContainsFunc(saves.Steps, func(s Step) bool { return waited.hasTimeout(s.Name) }) {
		return len(saves.Steps), nil
	}
	if len(saves.Steps) == 0 {
		return 0, StepErrorf(reason.StepNotFound,
			"the task has saved nothing, so it has no step %.128q: retry it without a name", name)
	}
	var last []string
	for _, s := range saves.Steps[max(len(saves.Steps)-listedNames, 0):] {
		last = append(last, s.Name)
	}
	return 0, StepErrorf(reason.StepNotFound, "the task has saved nothing under the name %.128q: "+
		"give one of its %d names, of which the last are %s", name, len(saves.Steps), strings.Join(last, ", "))
}

// listedNames is how many names a refusal offers.
const listedNames = 8

func indexOfStep(steps []Step, name string) int {
	return slices.IndexFunc(steps, func(s Step) bool { return s.Name == name })
}

func (w *Rewind) keep(saves *Saves, index int, forgotten forgottenNames) {
	if in, ended := saves.Outcomes[index]; ended {
		w.Saves.Outcomes[index] = in
	}
	kept := len(w.Saves.Steps)
	switch step := &w.Saves.Steps[index]; {
	case step.Kind == CleanUp, // it has run, and the next end needs another
		step.Kind == Sleep && forgotten.hasTimeout(step.Name):
		step.Restart = true
		w.Notes = append(w.Notes, step.Note(index))
	case int(step.Seen) >= kept && kept < len(saves.Steps): // what has followed the child's failure is forgotten
		step.Seen, step.Handled = int32(kept), false
		w.Notes = append(w.Notes, step.Note(index))
	}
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

// DropSignal deletes the signal that a receive has taken, or returns a *StepError if there is none. The arguments are
// those of Record.Rewind.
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
