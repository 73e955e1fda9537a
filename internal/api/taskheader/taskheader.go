// Package taskheader is the table of the Reparto-* headers that set the fields of a task: in a
// request of HTTP, and in the metadata of a call to a worker's gRPC service.
//
//	if h, ok := taskheader.Find(taskheader.Service, "priority"); ok {
//		err = h.Set(&t, "1")
//	}
package taskheader

import (
	"errors"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/parse"
)

// Prefix begins the name of each header. gRPC has it in lower case.
const Prefix = "Reparto-"

// Use is a set of kinds of requests.
type Use uint8

// The kinds of requests.
const (
	Submitted Use = 1 << iota // a task of HTTP that is not durable
	Durable                   // a durable task of HTTP
	Service                   // a call to a gRPC service

	HTTP = Submitted | Durable
)

// Task has the fields that headers set.
type Task struct {
	pb.EnqueueTask
	Timeout  *durationpb.Duration
	FailFast bool
}

// Submit returns the request that submits the task, without its payload.
func (t *Task) Submit() *pb.SubmitRequest {
	return &pb.SubmitRequest{
		Function: t.Function, TaskId: t.TaskId, Metadata: t.Metadata, Timeout: t.Timeout, Priority: t.Priority, Key: t.Key,
		MaxAttempts: t.MaxAttempts, AttemptTimeout: t.AttemptTimeout, FailFast: t.FailFast,
	}
}

func (t *Task) backoff() *pb.Backoff {
	if t.Backoff == nil {
		t.Backoff = &pb.Backoff{}
	}
	return t.Backoff
}

// Header is a row of the table.
type Header struct {
	Name string // without Prefix; that of the flag of the command line, if there is one
	Use  Use
	// Set sets the field from a value that is not empty. The error says what to give instead.
	Set func(t *Task, value string) error
}

var table = []Header{
	{"Task-Id", Service, func(t *Task, v string) error { t.TaskId = v; return nil }}, // HTTP has Idempotency-Key
	{"Timeout", HTTP, func(t *Task, v string) error { return SetDuration(&t.Timeout, v) }},
	{"Priority", HTTP | Service, func(t *Task, v string) error {
		return orAdvise(SetInt(&t.Priority, v), "give 1 (urgent) to 5 (idle)")
	}},
	{"Key", HTTP | Service, func(t *Task, v string) error { t.Key = v; return nil }},
	{"Fail-Fast", Service, func(t *Task, v string) (err error) {
		t.FailFast, err = parse.Bool(v)
		return orAdvise(err, "give 1 or 0")
	}},
	{"Max-Attempts", HTTP, func(t *Task, v string) error { return SetInt(&t.MaxAttempts, v) }},
	{"Attempt-Timeout", HTTP, func(t *Task, v string) error { return SetDuration(&t.AttemptTimeout, v) }},
	{"Delay", Durable, func(t *Task, v string) error { return SetDuration(&t.Delay, v) }},
	{"Run-At", Durable, func(t *Task, v string) error { return SetTime(&t.RunAt, v) }},
	{"Backoff", Durable, func(t *Task, v string) error { return SetDuration(&t.backoff().Initial, v) }},
	{"Backoff-Multiplier", Durable, func(t *Task, v string) error { return setFloat(&t.backoff().Multiplier, v) }},
	{"Backoff-Max", Durable, func(t *Task, v string) error { return SetDuration(&t.backoff().Maximum, v) }},
	{"Backoff-Jitter", Durable, func(t *Task, v string) error { return setFloat(&t.backoff().Jitter, v) }},
	{"TTL", Durable, func(t *Task, v string) error { return SetDuration(&t.TimeToLive, v) }},
	{"Expire-At", Durable, func(t *Task, v string) error { return SetTime(&t.ExpireTime, v) }},
	{"After", Durable, setAfter},
	{"After-Options", Durable, setAfterOptions},
	{"Manual", Durable, func(t *Task, v string) (err error) {
		t.Manual, err = parse.Bool(v)
		return orAdvise(err, "give 1 or 0")
	}},
	{"Unique", Durable, func(t *Task, v string) error { t.Unique = v; return nil }},
	{"Unique-Until-Start", Durable, func(t *Task, v string) (err error) {
		t.UniqueUntilStart, err = parse.Bool(v)
		return orAdvise(err, "give 1 or 0")
	}},
	{"Retention", Durable, func(t *Task, v string) error { return SetDuration(&t.Retention, v) }},
	{"Failed-Retention", Durable, func(t *Task, v string) error { return SetDuration(&t.FailedRetention, v) }},
}

// needValues names the headers without which a task would run early, late or twice.
var needValues = []string{"Task-Id", "Delay", "Run-At", "Expire-At", "After", "Unique"}

// ErrEmpty refuses an empty value, such as that of an unset variable.
var ErrEmpty = errors.New("is empty; give a value, or leave it out")

// NeedsValue reports whether an empty value is refused. For other headers it counts as none.
func (h Header) NeedsValue() bool { return slices.Contains(needValues, h.Name) }

func orAdvise(err error, advice string) error {
	if err != nil {
		return errors.New(advice)
	}
	return nil
}

// Find returns the header with a name, in any letter case and without Prefix, if it applies to
// one of the given kinds of requests.
func Find(use Use, name string) (Header, bool) {
	for _, h := range table {
		if h.Use&use != 0 && strings.EqualFold(h.Name, name) {
			return h, true
		}
	}
	return Header{}, false
}

// Names returns the names of the headers that apply to one of the given kinds of requests.
func Names(use Use) (names []string) {
	for _, h := range table {
		if h.Use&use != 0 {
			names = append(names, h.Name)
		}
	}
	return names
}
