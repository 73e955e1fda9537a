package task

import (
	"cmp"
	"strings"
	"time"

	"reparto/gen/reason"
)

// Query selects the records of a listing that match all its fields. The zero value of a
// field matches every task.
type Query struct {
	State State
	// Among selects the tasks in any of these states.
	Among    States
	Function string
	Owner    string
	Key      string
	// Worker is the ID of the worker that had the task's last attempt.
	Worker string
	// Reason is why the task ended without a result; see Record.Reason.
	Reason string
	// ErrorType is the type of the error; see Record.ErrorType.
	ErrorType string
	// ErrorMessage is a part of the message of the failure with which the task has ended.
	ErrorMessage string
	// Prefix is the beginning of the ID.
	Prefix string
	// EnqueuedFrom and EnqueuedBefore select tasks that were enqueued at or after the
	// first time, and before the second.
	EnqueuedFrom, EnqueuedBefore time.Time
	// ChangedBefore selects tasks that have been in their state since before this time; see Record.Changed.
	ChangedBefore time.Time
	// CountedAt is the time of a dry run. It leaves out the tasks that have come to meet the other conditions since.
	CountedAt time.Time
	// After selects the dependents of a task. Stores and Matches ignore it; the dispatcher asks the index.
	After string
	// Waiting selects tasks that wait for dependencies, children or an answer.
	Waiting bool
	// Parent selects the children of the task with this ID, and NoParent the tasks that are no children.
	Parent   string
	NoParent bool
	// ParentTask, unless nil, is that task. It leaves out the children of earlier tasks of its ID.
	ParentTask *Record
	// Manual selects manual tasks.
	Manual bool
	// Visible selects by the caller's rights where Owner can't. No index serves it.
	Visible func(*Record) bool
	// Conditions are further tests of a record as a listing has it. No index serves them.
	Conditions []func(*Record) bool
	// Unhandled leaves out the children whose failures were handled. Stores and Matches ignore it; package api reads the
	// ancestors.
	Unhandled bool
	// Metadata are pairs that the task must have; it may have others.
	Metadata map[string]string
	// KeptAt leaves out the finished tasks whose ForgetAt is not after it, which a store may still have.
	KeptAt time.Time

	Order ListOrder
	// Before selects the tasks whose ListOrder.Position is less than it; empty: all.
	Before string
	// Limit is the maximum number of records in a page; at least 1.
	Limit int
}

// Matches reports whether the query selects a task, regardless of Before, Metadata and
// Limit. The record must have its attempts if Worker is set.
func (q *Query) Matches(r *Record) bool {
	return q.States().Has(r.State) && !q.lapsed(r) &&
		(q.Key == "" || q.Key == r.Key) &&
		(q.Function == "" || q.Function == r.Function) &&
		(q.Owner == "" || q.Owner == r.Owner) &&
		(q.Worker == "" || q.Worker == r.lastWorker()) &&
		(q.Reason == "" || q.Reason == r.Reason()) &&
		(q.ErrorType == "" || q.ErrorType == r.ErrorType()) &&
		(q.ErrorMessage == "" || strings.Contains(r.ErrorMessage(), q.ErrorMessage)) &&
		(!q.Waiting || r.Waiting() || r.AwaitsChildren() || r.Manual() && r.State == Scheduled) &&
		(q.Parent == "" || q.Parent == r.ParentID() && (q.ParentTask == nil || r.Parent().Is(q.ParentTask))) &&
		(!q.NoParent || r.Parent() == nil) &&
		(!q.Manual || r.Manual()) &&
		(q.Visible == nil || q.Visible(r)) &&
		strings.HasPrefix(r.ID, q.Prefix) &&
		(q.ChangedBefore.IsZero() || r.Changed().Before(q.ChangedBefore)) &&
		q.matchedWhenCounted(r) &&
		(q.EnqueuedFrom.IsZero() || !r.Enqueued.Before(q.EnqueuedFrom)) &&
		(q.EnqueuedBefore.IsZero() || r.Enqueued.Before(q.EnqueuedBefore)) &&
		q.meetsConditions(r)
}

func (q *Query) meetsConditions(r *Record) bool {
	for _, meets := range q.Conditions {
		if !meets(r) {
			return false
		}
	}
	return true
}

// SelectsByFailure reports whether the query has a condition that only failed, cancelled and expired tasks meet.
func (q *Query) SelectsByFailure() bool {
	return q.Reason != "" || q.ErrorType != "" || q.ErrorMessage != ""
}

// IDPrefix returns what the IDs of all selected tasks begin with.
func (q *Query) IDPrefix() string {
	if q.Parent != "" {
		if children := ChildPrefix(q.Parent); len(children) > len(q.Prefix) {
			return children
		}
	}
	return q.Prefix
}

// MatchesMetadata reports whether metadata has all pairs of the query.
func (q *Query) MatchesMetadata(metadata map[string]string) bool {
	for k, want := range q.Metadata {
		if v, ok := metadata[k]; !ok || v != want {
			return false
		}
	}
	return true
}

func (r *Record) lastWorker() string {
	if n := len(r.Attempts); n > 0 {
		return r.Attempts[n-1].WorkerID
	}
	return ""
}

// ErrorMessage returns the message of the failure that ended a task, or "".
func (r *Record) ErrorMessage() string {
	if r.Outcome.Failure == nil || !RetryableStates.Has(r.State) {
		return ""
	}
	return r.Outcome.Failure.Message
}

// Default reasons of cancelled and expired tasks, used if the outcome has no reason.
const (
	ReasonTaskCancelled = string(reason.TaskCancelled)
	ReasonTaskExpired   = string(reason.TaskExpired)
)

// Reason returns why a task ended without a result; empty if it has one, or has not ended.
func (r *Record) Reason() string {
	reason := ""
	if r.Outcome.Failure != nil {
		reason = r.Outcome.Failure.Reason
	}
	switch r.State {
	case Failed:
		return reason
	case Cancelled:
		return cmp.Or(reason, ReasonTaskCancelled)
	case Expired:
		return cmp.Or(reason, ReasonTaskExpired)
	}
	return ""
}
