// Package storetest is a test suite for stores of durable tasks. It tests only the
// documented behaviour, so it applies to any implementation.
//
//	for _, c := range storetest.Cases {
//		t.Run(c.Name, func(t *testing.T) { c.Run(t, open(t)) })
//	}
package storetest

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"reflect"
	"time"

	"reparto/internal/core/task"
)

// Store has the same methods as dispatch.Store, which documents the required behaviour.
type Store interface {
	Load(ctx context.Context, p task.Page) (page []task.Record, next string, err error)
	Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error)
	Get(ctx context.Context, id string) (*task.Record, error)
	GetMany(ctx context.Context, ids []string) ([]task.Record, error)
	Originals(ctx context.Context, hashes []string) (map[string]task.Original, error)
	Notes(ctx context.Context, q task.NoteQuery) (map[string][]task.Note, error)
	Previews(ctx context.Context, ids []string) (map[string][]byte, error)
	Dependents(ctx context.Context, q task.EdgeQuery) ([]task.Edge, error)
	List(ctx context.Context, q task.Query) (page []task.Record, next string, err error)
	Forgettable(ctx context.Context, at time.Time, p task.Page) (page []task.Record, next string, err error)
	Settings(ctx context.Context) ([]task.Setting, error)
	ReadSettings(ctx context.Context, r task.SettingRange) ([]task.Setting, error)
}

// Backend is an empty store with the operations that the suite needs.
type Backend struct {
	Store
	// Refused holds new tasks that this kind of store refuses.
	Refused []*task.Record
	// Break causes a fault in each Write until mend is called. It is nil for a store
	// that can't fail, such as one in memory.
	Break func(Fault) (mend func())
	// Reopen closes the store and opens it again. It is nil for a store that does not
	// keep its data.
	Reopen func() Store
	// Share opens the store for a second balancer. It returns an error if the store
	// supports only one.
	Share func() (Store, error)
	// Expires means that the store deletes finished tasks by itself after their ForgetAt,
	// so that Forgettable returns none.
	Expires bool
	// Journal is the ID of a node journal that the Store holds with a known epoch. It is 0
	// for a store that accepts any journal.
	Journal uint32
}

// Fault is the effect of a fault on a Write.
type Fault uint8

const (
	Fails      Fault = iota // an error without an effect
	FailsAfter              // an error although the changes were written
	Hangs                   // no answer until the fault is removed
)

// T has the methods of *testing.T that the suite needs.
type T interface {
	Helper()
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
	Context() context.Context
}

// Case tests one requirement. Run needs an empty store.
type Case struct {
	Name string
	Run  func(T, Backend)
}

// Cases are the cases with little data. A store must also pass LargeCases.
var Cases = []Case{
	{"every field comes back", everyField},
	{"a later change leaves the payload", laterChange},
	{"a task ends, and is found with its outcome", finish},
	{"a finished task is retried by hand", retry},
	{"metadata is replaced with an outcome, and with a retry", replacedMetadata},
	{"metadata is replaced in the write that stores the task", replacedMetadataInOneWrite},
	{"a task is forgotten in whatever state", forget},
	{"a whole life in one write", oneWrite},
	{"a change may be written twice", twice},
	{"a new task replaces none", taken},
	{"only unfinished tasks are forgotten on that condition", forgetUnfinished},
	{"only tasks in the expected state are deleted", forgetInState},
	{"payloads and results in the blob store", blobs},
	{"keys of tasks", keys},
	{"a hash has one original", hashHasOneOriginal},
	{"a hash is freed once, and never taken again", hashIsFreed},
	{"a tick takes a hash together with its swap", hashOfTick},
	{"a callback is stored with its outcome", callbacks},
	{"a callback may be written again", callbacksAgain},
	{"a callback and its outcome are refused together", callbacksRefused},
	{"marks for relatives are stored with an outcome", endMarks},
	{"a dependency leads to its dependents", edgesLife},
	{"notes stay with their task", notesLife},
	{"a change without notes leaves them", notesUntouched},
	{"notes are read by tasks and names", notesRanges},
	{"notes are deleted with their task", notesDeleted},
	{"notes are refused with their change", notesRefused},
	{"notes change without the record of an unfinished task", notesAlone},
	{"a journal needs no other notes", journalAlone},
	{"notes are read in pages, from a name for each task", notesPages},
	{"a listing finds the tasks that wait", listWaiting},
	{"what is given stays the caller's", ownership},
	{"a listing descends, page by page", listPages},
	{"a listing filters", listFilters},
	{"a listing searches", listSearches},
	{"a listing selects by the last change of state", listChanged},
	{"every order, with every filter, follows the changes", listOrders},
	{"a listing leaves out what has reached the end of its retention", listKept},
	{"previews of payloads", previews},
	{"what may be forgotten", listForgettable},
	{"a listing leaves out what is long", listLeavesOut},
	{"load has what is not done, and no payloads", load},
	{"load goes page by page", loadByPages},
	{"many tasks at once", getMany},
	{"many payloads at once", contents},
	{"cold tasks are found by shelf, by time and by id", coldRanges},
	{"a cold task is seen like any other", coldIsSeen},
	{"tasks become cold and warm", coldChanges},
	{"a cold task takes notes without its record", coldNotes},
	{"a cold task is forgotten only as itself", coldForget},
	{"a cold task with a swap", coldWithSwap},
	{"cold tasks of an adopted journal", coldAdopted},
	{"a journal is kept", journal},
	{"settings", settings},
	{"marks are read only by range", marks},
	{"a swap needs the expected body", swaps},
	{"a swap and its task are written together or not at all", swapsWithTasks},
	{"a pair of swaps is written together or not at all", pairedSwaps},
	{"one of two balancers wins a swap", contestedSwaps},
	{"a write of nothing", nothing},
	{"reads beside writes", concurrent},
	{"one change is refused, and no other", poison},
	{"a refused change leaves what was there", refusedLater},
	{"calls that are not wanted any more", cancelled},
	{"a disk that does not answer", hanging},
	{"a slow disk", slow},
	{"a write that fails", failing},
	{"two balancers", twoWriters},
	{"an id of another balancer's task", takenElsewhere},
	{"a late retry leaves the work of another balancer", revivedElsewhere},
	{"a repeated outcome leaves the retry of another balancer", endedAgain},
	{"an adopted journal", adoption},
	{"samples of journals", samples},
	{"merged journals", merged},
	{"a merge after an adoption by another balancer", mergeFenced},
	{"attempts are written as they change", attempts},
	{"what may be forgotten, page by page", pagesForgettable},
}

// LargeCases store many megabytes or many thousand tasks.
var LargeCases = []Case{
	{"large payloads and results", large},
	{"a listing finds a rare task at once", listRare},
	{"a listing finds the tasks behind a backlog at once", listBesideBacklog},
	{"a listing finds the tasks behind a large run at once", listBesideRun},
	{"a short page has a next", listShort},
	{"pages end at a size", pagesEndAtASize},
}

// Epoch is the time on which all tests are based.
var Epoch = time.Date(2026, 11, 23, 12, 0, 0, 123456789, time.UTC)

// Full returns a task in which every field is set.
func Full(id string, state task.State) *task.Record {
	r := &task.Record{
		Task: task.Task{
			ID: id, OwnID: true, FreshID: true, Owner: "shop", Function: "/pkg.Service/Method",
			Payload: []byte("payload\x00\xff"), Metadata: map[string]string{"a": "1", "b": ""},
			Deadline: Epoch.Add(time.Hour), AttemptTimeout: time.Minute, MaxAttempts: 7, FailFast: true, Priority: 5,
			Durable: &task.Durable{
				RunAt:   Epoch.Add(time.Second),
				Backoff: task.Backoff{Initial: time.Second, Multiplier: 1.5, Maximum: time.Hour, Jitter: 0.2},
				TTL:     2 * time.Hour, Retention: 24 * time.Hour,
			},
		},
		Seq: 1<<63 + 5, Enqueued: Epoch, State: state, Due: Epoch.Add(3 * time.Second),
		FailedAttempts: 2, LostAttempts: 1, CountedLost: 1, PayloadBytes: len("payload\x00\xff"),
		Attempts: []task.Attempt{
			{Number: 1, Token: 1<<64 - 1, WorkerID: "w@10.0.0.1:9", Started: Epoch, Ended: Epoch.Add(1),
				Failure: &task.Failure{Reason: "R", Message: "mm", ErrorType: "OSError", Step: "reserve", Retry: true, RetryAfter: time.Second}},
			{Number: 2, Token: 9, WorkerID: "w2", Started: Epoch.Add(2)},
		},
	}
	r.Fingerprint = r.Content()
	if state.Terminal() {
		r.Outcome = task.Outcome{State: state, Result: []byte("result"), Attempt: 2, WorkerID: "w2", JSONString: true, WasRunning: true,
			Failure: &task.Failure{Reason: "X", Message: "why", ErrorType: "KeyError", Step: "charge", Retry: true, RetryAfter: time.Minute}}
		r.Finished, r.ForgetAt = Epoch.Add(time.Hour), Epoch.Add(25*time.Hour)
	}
	return r
}

// Small returns a task with few fields set.
func Small(id string, state task.State) *task.Record {
	r := &task.Record{Task: task.Task{ID: id, Function: "f", Payload: []byte("123456789"), MaxAttempts: 1}, Enqueued: Epoch, Due: Epoch, State: state}
	if state.Terminal() {
		r.Outcome, r.Finished, r.ForgetAt = task.Outcome{State: state, Result: []byte("r"), Attempt: 1}, Epoch, Epoch.Add(time.Hour)
	}
	return r
}

// Untyped removes the types and steps of r's errors, and the mark of its result, which old fixtures lack.
func Untyped(r *task.Record) *task.Record {
	r.Outcome.JSONString = false
	r.Attempts[0].Failure.ErrorType, r.Attempts[0].Failure.Step = "", ""
	if f := r.Outcome.Failure; f != nil {
		f.ErrorType, f.Step = "", ""
	}
	return r
}

// New returns the change that stores a new task.
func New(r *task.Record) task.Change { return task.Change{Record: r, New: true} }

// Later returns a change of a stored task in state was. It leaves out payload and
// metadata, which the dispatcher no longer holds.
func Later(r *task.Record, was task.State) task.Change {
	r = r.Clone()
	r.Payload, r.Metadata = nil, nil
	return task.Change{Record: r, Was: was}
}

// Write writes the changes, and fails the test if any is not stored.
func Write(t T, s Store, changes ...task.Change) {
	t.Helper()
	verdicts, err := s.Write(context.WithoutCancel(t.Context()), changes)
	if err != nil {
		t.Fatalf("write: %v", err)
	}
	for i, v := range verdicts {
		if v.Code != task.Stored {
			t.Fatalf("write: the change of %s was refused: %s", changes[i].Key(), v.Reason)
		}
	}
}

// Want compares a stored task with want; nil means that the task must not exist.
func Want(t T, s Store, id string, want *task.Record) {
	t.Helper()
	got, err := s.Get(t.Context(), id)
	if err != nil {
		t.Fatalf("get %s: %v", id, err)
	}
	same(t, got, want)
}

func same(t T, got, want *task.Record) {
	t.Helper()
	if got == nil || want == nil {
		if got != want {
			t.Errorf("got %s, want %s", show(got), show(want))
		}
		return
	}
	g, w := plain(got), plain(want)
	if w.Journal == (task.Journal{}) {
		g.Journal = w.Journal // a shared store sets it
	}
	if !reflect.DeepEqual(g, w) {
		t.Errorf("got  %s\nwant %s", show(&g), show(&w))
	}
}

func show(r *task.Record) string {
	if r == nil {
		return "none"
	}
	s := fmt.Sprintf("%+v", *r)
	if r.Durable != nil {
		s += fmt.Sprintf(" durable %+v", *r.Durable)
	}
	return s[:min(len(s), 2000)]
}

// plain returns r with times in UTC, and with empty values for nil where both mean the
// same.
func plain(r *task.Record) task.Record {
	c := *r.Clone()
	c.Payload, c.Outcome.Result = bytes.Clone(append([]byte{}, c.Payload...)), append([]byte{}, c.Outcome.Result...)
	m := map[string]string{}
	maps.Copy(m, c.Metadata)
	c.Metadata = m
	if c.Durable != nil {
		d := *c.Durable
		utc(&d.RunAt)
		c.Durable = &d
	}
	utc(&c.Deadline, &c.Enqueued, &c.Due, &c.Finished, &c.ForgetAt, &c.ListedAttempt.Started, &c.ListedAttempt.Ended)
	if len(c.Attempts) == 0 {
		c.Attempts = nil
	}
	for i := range c.Attempts {
		utc(&c.Attempts[i].Started, &c.Attempts[i].Ended)
	}
	return c
}

func utc(times ...*time.Time) {
	for _, t := range times {
		if t.IsZero() {
			*t = time.Time{}
		} else {
			*t = time.Unix(0, t.UnixNano()).UTC()
		}
	}
}
