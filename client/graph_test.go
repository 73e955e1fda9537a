package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/repartotest"
	"reparto/worker"
)

// graphHandlers has "echo", "inputs", which lists the inputs after its payload, and "odd", which
// fails unless its payload is odd.
var graphHandlers = worker.Handlers{
	"echo": func(_ context.Context, t worker.Task) ([]byte, error) { return t.Payload, nil },
	"inputs": func(_ context.Context, t worker.Task) ([]byte, error) {
		for _, in := range t.Inputs {
			if t.Payload = fmt.Appendf(t.Payload, " %s=%s", in.ID, in.Result); in.Failure != nil {
				t.Payload = fmt.Append(t.Payload, in.Failure.State, "/", in.Failure.Reason)
			}
		}
		return t.Payload, nil
	},
	"odd": func(_ context.Context, t worker.Task) ([]byte, error) {
		if t.Payload[0]%2 == 0 {
			return nil, worker.Fail("EVEN", errors.New("even"))
		}
		return t.Payload, nil
	},
}

func graphClient(t *testing.T) *client.Client {
	b := repartotest.Start(t)
	b.Work(graphHandlers, worker.Options{})
	return b.Client()
}

// resultOfGraph returns a function that waits for a graph, and returns its result or its error's reason.
func resultOfGraph(t *testing.T, c *client.Client) func(string, error) string {
	return func(id string, err error) string {
		var out client.Outcome
		if err == nil {
			out, err = c.Wait(t.Context(), id)
		}
		if e, ok := errors.AsType[*client.Error](err); ok {
			return e.Reason
		} else if err != nil {
			return err.Error()
		}
		return string(out.Result)
	}
}

func TestChain_StepWithAPayload_GetsAnInputInsteadOfAPipe(t *testing.T) {
	c := graphClient(t)
	steps := []client.DurableTask{
		{Function: "echo", Payload: []byte("a")}, {Function: "echo"}, {Function: "inputs", Payload: []byte("b")}, {Function: "echo", ID: "c"},
	}
	for range 2 { // the second call joins the first
		if got := resultOfGraph(t, c)(c.Chain(t.Context(), steps...)); got != "b c.2=a" {
			t.Error(got)
		}
	}
	if steps[0].ID != "" || !steps[1].After.IsZero() {
		t.Errorf("the caller's tasks were changed: %+v", steps)
	}
}

func TestMapJoin_Options_ReachTheJoin(t *testing.T) {
	c := graphClient(t)
	for id, test := range map[string]struct {
		payloads string
		after    client.After
		want     string
	}{
		"a": {"1 3", client.After{}, " a.1=1 a.2=3"},
		"b": {"1 2", client.After{}, string(reason.DependencyFailed)},
		"c": {"1 2", client.After{Always: true}, " c.1=1 c.2=FAILED/EVEN"},
		"d": {"1", client.After{OmitResults: true}, " d.1="},
		"e": {"", client.After{Always: true}, ""},
	} {
		join := client.DurableTask{Function: "inputs", ID: id, After: test.after}
		if got := resultOfGraph(t, c)(c.MapJoin(t.Context(), client.DurableTask{Function: "odd"}, bytes.Fields([]byte(test.payloads)), join)); got != test.want {
			t.Errorf("%s: %q; want %q", id, got, test.want)
		}
	}
	if info, err := c.Get(t.Context(), "b"); err != nil || info.Cause == nil || info.Cause.ID != "b.2" || info.Cause.State != client.Failed || info.AfterCount != 2 {
		t.Errorf("%+v, %v", info, err)
	}
}

func TestGraph_Invalid_StoresNothing(t *testing.T) {
	c := repartotest.Start(t).Client()
	f, after := client.DurableTask{Function: "f"}, client.DurableTask{Function: "f", After: client.After{IDs: []string{"x"}}}
	got := resultOfGraph(t, c)
	for i, why := range []string{
		got(c.Chain(t.Context())),
		got(c.Chain(t.Context(), f, after)),
		got(c.MapJoin(t.Context(), f, make([][]byte, 10_001), f)),
		got(c.MapJoin(t.Context(), client.DurableTask{Function: "f", ID: "own"}, make([][]byte, 2), f)),
		got(c.Enqueue(t.Context(), client.DurableTask{Function: "f", After: client.After{IDs: []string{"\xff"}}})),
		got(c.Enqueue(t.Context(), client.DurableTask{Function: "f", After: client.After{Pipe: true}})),
	} {
		if why != string(reason.After) {
			t.Errorf("call %d: %s", i, why)
		}
	}
	for info, err := range c.List(t.Context(), client.Filter{}) {
		t.Errorf("stored: %+v, %v", info, err)
	}
}

func TestEnqueueAll_ChainAcrossRequests_KeepsItsOrder(t *testing.T) {
	c := repartotest.Start(t).Client()
	tasks := []client.DurableTask{{Function: "f", ID: "0"}}
	for i := 1; i < 2100; i++ {
		tasks = append(tasks, client.DurableTask{Function: "f", ID: fmt.Sprint(i), After: client.After{IDs: []string{tasks[i-1].ID}}})
	}
	results := c.EnqueueAll(t.Context(), tasks)
	if i := slices.IndexFunc(results, func(r client.Enqueued) bool { return r.Err != nil }); i >= 0 || len(results) != len(tasks) {
		t.Fatalf("%d results; the first error: %v", len(results), results[max(i, 0)])
	}
	waiting := 0
	for _, err := range c.List(t.Context(), client.Filter{Waiting: true}) {
		if waiting++; err != nil {
			t.Fatal(err)
		}
	}
	if waiting != len(tasks)-1 {
		t.Errorf("%d tasks wait", waiting)
	}
}

func TestEnqueueAll_DependencyConflictsInAnEarlierRequest_RejectsItsDependent(t *testing.T) {
	c := repartotest.Start(t).Client()
	if _, err := c.Enqueue(t.Context(), client.DurableTask{Function: "other", ID: "taken"}); err != nil {
		t.Fatal(err)
	}
	tasks := slices.Repeat([]client.DurableTask{{Function: "f"}}, 1001)
	tasks[0].ID, tasks[1000].After.IDs = "taken", []string{"taken"}
	results, got := c.EnqueueAll(t.Context(), tasks), resultOfGraph(t, c)
	if results[1000].Err == nil || results[1].Err != nil || got("", results[1000].Err) != string(reason.DependencyNotFound) {
		t.Errorf("the dependent: %v; another task: %v", results[1000].Err, results[1].Err)
	}
}

func TestFromContext_SecondAttempt_JoinsTheTasksOfTheFirst(t *testing.T) {
	var runs atomic.Int32
	var lent atomic.Pointer[client.Client]
	t.Run("with a worker", func(t *testing.T) {
		b := repartotest.Start(t)
		b.Work(worker.Handlers{
			"count": func(context.Context, worker.Task) ([]byte, error) { return fmt.Append(nil, runs.Add(1)), nil },
			"parent": func(ctx context.Context, t worker.Task) ([]byte, error) {
				lent.Store(client.FromContext(ctx))
				id, err := lent.Load().Enqueue(ctx, client.DurableTask{Function: "count", ID: t.ChildID("child")})
				if t.Attempt == 1 {
					err = worker.Retry(errors.New("once more"), 1)
				}
				return []byte(id), err
			},
		}, worker.Options{})
		c := b.Client()
		got := resultOfGraph(t, c)
		if child := got(c.Enqueue(t.Context(), client.DurableTask{Function: "parent", ID: strings.Repeat("p", 128)})); got(child, nil) != "1" || runs.Load() != 1 {
			t.Errorf("the child %s ran %d times", child, runs.Load())
		}
	})
	if why := resultOfGraph(t, lent.Load())("x", nil); why != string(reason.ClientClosed) {
		t.Errorf("after the worker's end: %s", why)
	}
	if client.FromContext(t.Context()) != nil {
		t.Error("a context without a worker has a client")
	}
}
