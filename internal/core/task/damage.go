package task

import (
	"errors"
	"strings"
)

// ErrDamagedNotes means that the stored notes of a task can't be decoded, or are not those that its
// record counts. To read them again is of no use.
var ErrDamagedNotes = errors.New("its stored inputs, steps or signals are damaged")

// DamagedError is the error of a read that has found one task damaged. To read it again is of no use.
type DamagedError struct {
	// Rest is what can be read of the task. Its Damage is set.
	Rest  *Record
	Cause error
}

func (e *DamagedError) Error() string { return e.Cause.Error() }

func (e *DamagedError) Unwrap() error { return e.Cause }

// damagePrefix begins the message of each DamageFailure. It is stored: never change it.
const damagePrefix = "the task is damaged in the store: "

// DamageFailure returns the failure of a task that can't go on because of damage.
func DamageFailure(damage error) *Failure {
	return &Failure{Reason: ReasonStoreRefused, Message: damagePrefix + damage.Error()}
}

// Damage returns the cause of a DamageFailure. f may be nil, or any other failure.
func (f *Failure) Damage() (cause string, is bool) {
	if f == nil || f.Reason != ReasonStoreRefused {
		return "", false
	}
	return strings.CutPrefix(f.Message, damagePrefix)
}

// Damaged reports whether parts of the task can't be read, or it has failed for that reason. Such a
// task must not run again: it may have lost its payload, its options or its dependencies.
func (r *Record) Damaged() bool {
	_, failedForIt := r.Outcome.Failure.Damage()
	return r.Damage != nil || failedForIt
}

// LoseOutcome marks a task as damaged. If it has finished, it counts as FAILED in place of the
// outcome that can't be read.
func (r *Record) LoseOutcome(damage error) {
	r.Damage = damage
	if r.State.Terminal() {
		r.State = Failed
		r.Outcome = Outcome{State: Failed, Attempt: r.Outcome.Attempt, Failure: DamageFailure(damage)}
	}
}
