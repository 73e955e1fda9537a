package httpport

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/api/taskheader"
	"reparto/internal/text/parse"
)

// option is a header or a query parameter that sets a field of a T.
type option[T any] struct {
	name string
	set  func(to *T, value string) error
}

func namesOf[T any](options []option[T]) (all []string) {
	for _, o := range options {
		all = append(all, o.name)
	}
	return all
}

// apply sets the field from the values of the option. An empty value counts as none.
func (o option[T]) apply(to *T, values []string) (given bool, err error) {
	if len(values) == 0 {
		return false, nil
	}
	if slices.ContainsFunc(values, func(v string) bool { return v != values[0] }) {
		return true, errors.New("is given with several values; give one")
	}
	if values[0] == "" {
		return false, nil
	}
	if err := o.set(to, values[0]); err != nil {
		return true, fmt.Errorf("is %.100q; %w", values[0], err)
	}
	return true, nil
}

// functionHeaders are the headers of a request to run a function. They follow headerPrefix.
var functionHeaders = append(taskheader.Names(taskheader.HTTP), "Meta-"+anyName, "On-Finish", "On-Finish-Meta-"+anyName)

// taskOf returns the task of a request to run a function, without its payload.
func taskOf(r *http.Request, durable bool) (*taskheader.Task, error) {
	const needsDurable = "needs a durable task; add Prefer: respond-async"
	id, err := idempotencyKey(r)
	if err != nil {
		return nil, err
	}
	t := &taskheader.Task{}
	t.Function, t.TaskId = parse.FromSegment(r.PathValue("function")), id
	t.Metadata, t.OnFinish = metadataOf(r), callbackOf(r)
	if t.OnFinish != nil && !durable {
		return nil, badHeader("Reparto-On-Finish", needsDurable)
	}
	for name, values := range r.Header {
		rest, ours := strings.CutPrefix(name, headerPrefix)
		if !ours {
			continue
		}
		h, known := taskheader.Find(taskheader.HTTP, rest)
		if !known {
			continue
		}
		given, err := option[taskheader.Task]{h.Name, h.Set}.apply(t, values)
		if !given && h.NeedsValue() {
			err = taskheader.ErrEmpty
		}
		if given && !durable && h.Use&taskheader.Submitted == 0 {
			err = errors.New(needsDurable)
		}
		if err != nil {
			return nil, badHeader(name, err.Error())
		}
	}
	if durable && t.Timeout != nil {
		if t.TimeToLive != nil || t.ExpireTime != nil {
			return nil, badHeader("Reparto-Timeout", "is given beside Reparto-TTL or Reparto-Expire-At; give one of them")
		}
		t.TimeToLive = t.Timeout
	}
	return t, nil
}

// idempotencyKey returns the ID that a request gives its task or signal; empty if it has no such header.
func idempotencyKey(r *http.Request) (string, error) {
	const name = "Idempotency-Key"
	id := unquote(r.Header.Get(name))
	if id == "" && r.Header[name] != nil {
		return "", badHeader(name, taskheader.ErrEmpty.Error())
	}
	return id, nil
}

var waitParameter = option[time.Duration]{"wait", func(to *time.Duration, v string) (err error) {
	*to, err = taskheader.ParseDuration(v)
	return err
}}

var stepsParameter = option[bool]{"steps", func(to *bool, v string) (err error) {
	*to, err = parse.Bool(v)
	return err
}}

// listParameters have the names of the fields of ListTasksRequest and of its filter.
var listParameters = []option[pb.ListTasksRequest]{
	{"state", func(l *pb.ListTasksRequest, v string) error { return setState(&l.Filter.State, v) }},
	{"function", func(l *pb.ListTasksRequest, v string) error { l.Filter.Function = v; return nil }},
	{"key", func(l *pb.ListTasksRequest, v string) error { l.Filter.Key = v; return nil }},
	{"owner", func(l *pb.ListTasksRequest, v string) error { l.Filter.Owner = v; return nil }},
	{"worker_id", func(l *pb.ListTasksRequest, v string) error { l.Filter.WorkerId = v; return nil }},
	{"reason", func(l *pb.ListTasksRequest, v string) error { l.Filter.Reason = v; return nil }},
	{"error_type", func(l *pb.ListTasksRequest, v string) error { l.Filter.ErrorType = v; return nil }},
	{"error_message", func(l *pb.ListTasksRequest, v string) error { l.Filter.ErrorMessage = v; return nil }},
	{"error_group", func(l *pb.ListTasksRequest, v string) error { l.Filter.ErrorGroup = v; return nil }},
	{"unhandled", func(l *pb.ListTasksRequest, v string) error { return setTrue(&l.Filter.Unhandled, v) }},
	{"ignore_case", func(l *pb.ListTasksRequest, v string) (err error) {
		l.Filter.IgnoreCase, err = parse.Bool(v)
		return err
	}},
	{"id_prefix", func(l *pb.ListTasksRequest, v string) error { l.Filter.IdPrefix = v; return nil }},
	{"waiting", func(l *pb.ListTasksRequest, v string) error { return setTrue(&l.Filter.Waiting, v) }},
	{"manual", func(l *pb.ListTasksRequest, v string) error { return setTrue(&l.Filter.Manual, v) }},
	{"no_parent", func(l *pb.ListTasksRequest, v string) error { return setTrue(&l.Filter.NoParent, v) }},
	{"parent", setParent},
	{"parent_id", setParent},
	{"after", func(l *pb.ListTasksRequest, v string) error { l.Filter.After = v; return nil }},
	{"enqueued_from", func(l *pb.ListTasksRequest, v string) error {
		return taskheader.SetTime(&l.Filter.EnqueuedFrom, withPlus(v))
	}},
	{"enqueued_before", func(l *pb.ListTasksRequest, v string) error {
		return taskheader.SetTime(&l.Filter.EnqueuedBefore, withPlus(v))
	}},
	{"changed_before", func(l *pb.ListTasksRequest, v string) error {
		return taskheader.SetTime(&l.Filter.ChangedBefore, withPlus(v))
	}},
	{"counted_at", func(l *pb.ListTasksRequest, v string) error {
		return taskheader.SetTime(&l.Filter.CountedAt, withPlus(v))
	}},
	{"order", func(l *pb.ListTasksRequest, v string) error { return setOrder(&l.Order, v) }},
	{"previews", func(l *pb.ListTasksRequest, v string) (err error) { l.Previews, err = parse.Bool(v); return err }},
	{"page_size", func(l *pb.ListTasksRequest, v string) error { return taskheader.SetInt(&l.PageSize, v) }},
	{"page_token", func(l *pb.ListTasksRequest, v string) error { l.PageToken = v; return nil }},
}

func setParent(l *pb.ListTasksRequest, id string) error {
	if l.Filter.ParentId != "" && l.Filter.ParentId != id {
		return errors.New("differs from parent; give one of them")
	}
	l.Filter.ParentId = id
	return nil
}

// setTrue refuses false, which would not leave out the tasks that meet the condition.
func setTrue(condition *bool, value string) (err error) {
	if *condition, err = parse.Bool(value); err == nil && !*condition {
		return errors.New("want true, or leave it out")
	}
	return err
}

// listOf returns the request for a list of tasks.
func listOf(r *http.Request) (*pb.ListTasksRequest, error) {
	query, req := r.URL.Query(), &pb.ListTasksRequest{Filter: &pb.TaskFilter{Metadata: map[string]string{}}}
	for _, name := range tenantConditions {
		if slices.Contains(query[name], "") {
			return nil, badParameter(name, emptyTenant)
		}
	}
	for _, o := range listParameters {
		if _, err := o.apply(req, query[o.name]); err != nil && (o.name == "state" || o.name == "page_size") {
			return nil, api.Invalid(o.name, err.Error()) // these have reasons of their own
		} else if err != nil {
			return nil, badParameter(o.name, err.Error())
		}
	}
	for _, pair := range query["metadata"] {
		key, value, ok := strings.Cut(pair, "=")
		if _, twice := req.Filter.Metadata[key]; !ok || twice {
			return nil, badParameter("metadata", fmt.Sprintf("is %.100q; want KEY=VALUE, with each key once", pair))
		}
		req.Filter.Metadata[key] = value
	}
	return req, nil
}

// withPlus restores the + of a time zone, which a query turns into a space unless it is escaped.
func withPlus(value string) string {
	if i := strings.LastIndexByte(value, ' '); i > 0 && strings.Contains(value[:i], ":") && strings.Trim(value[i+1:], "0123456789:") == "" {
		return value[:i] + "+" + value[i+1:]
	}
	return value
}

const statePrefix = "TASK_STATE_"

func setOrder(to *pb.TaskOrder, value string) error {
	const prefix = "TASK_ORDER_"
	n, ok := pb.TaskOrder_value[prefix+strings.TrimPrefix(strings.ToUpper(value), prefix)]
	if *to = pb.TaskOrder(n); !ok {
		return errors.New("give enqueued, finished or id")
	}
	return nil
}

func setState(to *pb.TaskState, value string) error {
	n, ok := pb.TaskState_value[statePrefix+strings.TrimPrefix(strings.ToUpper(value), statePrefix)]
	if *to = pb.TaskState(n); !ok {
		return errors.New("give scheduled, queued, running, succeeded, failed, cancelled or expired")
	}
	return nil
}
