package api_test

import (
	"context"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// alternating passes every second task to another balancer if that has a free slot.
type alternating struct {
	api.Backend
	other *dispatch.Dispatcher

	mu    sync.Mutex
	tasks int
}

func (a *alternating) Submit(w dispatch.Waiter, batch []dispatch.Submission) {
	for i := range batch {
		a.mu.Lock()
		a.tasks++
		second := a.tasks%2 == 0
		a.mu.Unlock()
		to := a.Backend
		isFree := slices.ContainsFunc(a.other.Offers(), func(o dispatch.Offer) bool { return o.Free > 0 })
		if second && isFree {
			to = a.other
		}
		to.Submit(w, batch[i:i+1])
	}
}

// Abandon calls both backends: each ignores the tickets of the other.
func (a *alternating) Abandon(w dispatch.Waiter, tickets ...dispatch.Ticket) {
	a.Backend.Abandon(w, tickets...)
	a.other.Abandon(w, tickets...)
}

// open starts a dispatcher that is closed when the test ends.
func open(t *testing.T) *dispatch.Dispatcher {
	t.Helper()
	d, err := dispatch.Open(dispatch.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	return d
}

// work attaches a worker for f that answers with its name, until the test ends.
func work(t *testing.T, b api.Backend, name string, slots int) {
	t.Helper()
	ses, err := b.Attach(dispatch.Registration{WorkerID: name, Slots: slots, Functions: []string{"f"}})
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		var f dispatch.Frame
		for ses.Next(&f) == nil {
			ses.Heard()
			for _, a := range f.Assign {
				ses.Results([]dispatch.Result{{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token, Output: []byte(name)}})
			}
		}
	})
	t.Cleanup(func() { ses.Detach(dispatch.ErrLeft); running.Wait() })
}

// TestBackend_DecoratorHandsOverEverySecondTask_BothAnswer submits tasks by unary calls
// and on a stream, to a border that has no code for the second balancer.
func TestBackend_DecoratorHandsOverEverySecondTask_BothAnswer(t *testing.T) {
	here, there := open(t), open(t)
	work(t, here, "here", 100)
	work(t, there, "there", 100)
	tasks := pb.NewTaskServiceClient(connect(t, api.New(&alternating{Backend: here, other: there}, api.Options{})))
	answers := map[string]int{}
	for range 10 {
		resp, err := tasks.Submit(t.Context(), &pb.SubmitRequest{Function: "f"})
		if err != nil {
			t.Fatal(err)
		}
		answers[string(resp.Result)]++
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stream, err := tasks.SubmitStream(ctx)
	if err != nil {
		t.Fatal(err)
	}
	frame := &pb.SubmitStreamRequest{}
	for n := range uint64(10) {
		frame.Tasks = append(frame.Tasks, &pb.StreamTask{Number: n, Function: "f"})
	}
	if err := stream.Send(frame); err != nil {
		t.Fatal(err)
	}
	for got := 0; got < 10; {
		f, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range f.Outcomes {
			answers[string(o.Result)]++
			got++
		}
	}
	if answers["here"] != 10 || answers["there"] != 10 {
		t.Errorf("%v, want 10 of each", answers)
	}
}

// TestBackend_DecoratorWithoutARemoteSlot_TaskStaysAndIsCancelled: tasks without a free
// remote slot wait locally and are cancelled when their client leaves.
func TestBackend_DecoratorWithoutARemoteSlot_TaskStaysAndIsCancelled(t *testing.T) {
	here, there := open(t), open(t)
	tasks := pb.NewTaskServiceClient(connect(t, api.New(&alternating{Backend: here, other: there}, api.Options{})))
	ctx, cancel := context.WithCancel(t.Context())
	var waiting sync.WaitGroup
	for range 4 {
		waiting.Go(func() { _, _ = tasks.Submit(ctx, &pb.SubmitRequest{Function: "f"}) })
	}
	queued := func(want int) {
		t.Helper()
		testkit.Eventually(t, fmt.Sprint(want, " tasks wait"), func() bool { return here.Info().Queued == want })
	}
	queued(4)
	if n := there.Info().Queued; n != 0 {
		t.Errorf("%d tasks wait at the other balancer", n)
	}
	cancel()
	waiting.Wait()
	queued(0)
}

// TestBackend_EveryParameterAndResult_CanBeMadeByAnybody checks all types in the method
// signatures of Backend, and the types of their fields.
func TestBackend_EveryParameterAndResult_CanBeMadeByAnybody(t *testing.T) {
	seen := map[reflect.Type]bool{}
	var check func(where string, x reflect.Type)
	methods := func(x reflect.Type) {
		for i := range x.NumMethod() {
			m := x.Method(i)
			if m.PkgPath != "" {
				t.Errorf("%v has the private method %s", x, m.Name)
			}
			for n := range m.Type.NumIn() {
				check(fmt.Sprintf("%v.%s", x, m.Name), m.Type.In(n))
			}
			for n := range m.Type.NumOut() {
				check(fmt.Sprintf("%v.%s", x, m.Name), m.Type.Out(n))
			}
		}
	}
	check = func(where string, x reflect.Type) {
		for x.Kind() == reflect.Pointer || x.Kind() == reflect.Slice || x.Kind() == reflect.Array || x.Kind() == reflect.Chan || x.Kind() == reflect.Map {
			if x.Kind() == reflect.Map {
				check(where, x.Key())
			}
			x = x.Elem()
		}
		if seen[x] || !strings.HasPrefix(x.PkgPath(), path.Dir(reflect.TypeFor[api.Services]().PkgPath())) {
			return // already checked, or from another module
		}
		seen[x] = true
		switch x.Kind() {
		case reflect.Interface:
			methods(x)
		case reflect.Struct:
			for i := range x.NumField() {
				f := x.Field(i)
				if !f.IsExported() {
					t.Errorf("%s: %v has the private field %s", where, x, f.Name)
				}
				check(where, f.Type)
			}
		}
	}
	methods(reflect.TypeFor[api.Backend]())
	if len(seen) < 20 {
		t.Errorf("only %d types were found", len(seen))
	}
}
