//go:build unix

package compat

import (
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "reparto/gen/reparto/v1"
)

// report is what the balancer that wrote a fixture was asked, and what it answered.
type report struct {
	requests map[string]*pb.EnqueueRequest // by principal
	running  *pb.AssignTask                // a worker had it when the balancer was killed
	contents
}

// contents is all that a balancer reports about its store.
type contents struct {
	tasks     *pb.ListTasksResponse
	schedules *pb.ListSchedulesResponse
	functions *pb.ListFunctionsResponse // only pauses and limits
}

func newReport() *report {
	return &report{map[string]*pb.EnqueueRequest{shop: {}, billing: {}}, &pb.AssignTask{}, newContents()}
}

func newContents() contents {
	return contents{&pb.ListTasksResponse{}, &pb.ListSchedulesResponse{}, &pb.ListFunctionsResponse{}}
}

func (r *report) files() map[string]proto.Message {
	return map[string]proto.Message{
		"enqueued-by-shop.json": r.requests[shop], "enqueued-by-billing.json": r.requests[billing], "running.json": r.running,
		"tasks.json": r.tasks, "schedules.json": r.schedules, "functions.json": r.functions,
	}
}

func (r *report) save(t *testing.T, dir string) {
	t.Helper()
	for name, m := range r.files() {
		check(t, os.WriteFile(filepath.Join(dir, name), must(protojson.MarshalOptions{Multiline: true}.Marshal(m))(t), 0o600))
	}
}

func loadReport(t *testing.T, dir string) *report {
	t.Helper()
	r := newReport()
	for name, m := range r.files() {
		check(t, protojson.Unmarshal(must(os.ReadFile(filepath.Join(dir, name)))(t), m))
	}
	return r
}

func (b *balancer) contents() contents {
	b.t.Helper()
	c := newContents()
	for list := (&pb.ListTasksRequest{PageSize: 20}); ; {
		page := must(b.tasks().ListTasks(b.as(operator), list))(b.t)
		for _, task := range page.Tasks {
			c.tasks.Tasks = append(c.tasks.Tasks, b.get(task.TaskId))
		}
		if list.PageToken = page.NextPageToken; list.PageToken == "" {
			break
		}
	}
	for _, s := range must(b.schedules().ListSchedules(b.as(operator), &pb.ListSchedulesRequest{}))(b.t).Schedules {
		c.schedules.Schedules = append(c.schedules.Schedules, b.schedule(s.ScheduleId))
	}
	for _, f := range must(b.admin().ListFunctions(b.as(operator), &pb.ListFunctionsRequest{PageSize: 1000}))(b.t).Functions {
		if f.Paused || proto.Size(f.Limits) > 0 {
			c.functions.Functions = append(c.functions.Functions, &pb.Function{Name: f.Name, Paused: f.Paused, Limits: f.Limits})
		}
	}
	return c
}

// fieldSet holds fields of the contract.
type fieldSet map[protoreflect.FullName]bool

// fields returns the fields that have a value anywhere in the contents. Those are the fields
// that the balancer's version knows.
func (c contents) fields() fieldSet {
	set := fieldSet{}
	for _, m := range []proto.Message{c.tasks, c.schedules, c.functions} {
		walk(m.ProtoReflect(), func(_ protoreflect.Message, f protoreflect.FieldDescriptor) { set[f.FullName()] = true })
	}
	return set
}

// walk visits the fields that have a value, at any depth. It treats times and durations as
// single values. visit may clear its field.
func walk(m protoreflect.Message, visit func(protoreflect.Message, protoreflect.FieldDescriptor)) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.IsMap() || f.Message() == nil || f.Message().FullName().Parent() == "google.protobuf":
		case f.IsList():
			for i := range v.List().Len() {
				walk(v.List().Get(i).Message(), visit)
			}
		default:
			walk(v.Message(), visit)
		}
		visit(m, f)
		return true
	})
}

// compare reports each item that is missing or new, and each known field that differs.
func compare[M proto.Message](t *testing.T, got, want []M, name func(M) string, known fieldSet) {
	t.Helper()
	missing := map[string]M{}
	for _, w := range want {
		missing[name(w)] = w
	}
	for _, g := range got {
		w, ok := missing[name(g)]
		if !ok {
			t.Errorf("%T %s was not stored, or is listed twice", g, name(g))
			continue
		}
		delete(missing, name(g))
		is, was := proto.Clone(g).ProtoReflect(), w.ProtoReflect()
		walk(is, func(m protoreflect.Message, f protoreflect.FieldDescriptor) {
			if !known[f.FullName()] {
				m.Clear(f)
			}
		})
		for i, fields := 0, is.Descriptor().Fields(); i < fields.Len(); i++ {
			if a, b := only(is, fields.Get(i)), only(was, fields.Get(i)); !proto.Equal(a, b) {
				t.Errorf("%T %s:\n is  {%.600v}\n was {%.600v}", g, name(g), a, b)
			}
		}
	}
	for id, w := range missing {
		t.Errorf("%T %s is missing", w, id)
	}
}

// only returns a message with one field of m.
func only(m protoreflect.Message, f protoreflect.FieldDescriptor) proto.Message {
	part := m.New()
	if m.Has(f) {
		part.Set(f, m.Get(f))
	}
	return part.Interface()
}
