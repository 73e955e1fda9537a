package workertest

import (
	"context"
	"errors"
	"testing"
	"time"

	"reparto/worker"
)

func TestRun_HandlerWaits_BeginsAgainWithItsSteps(t *testing.T) {
	var begun, priced int
	refund := func(ctx context.Context, _ worker.Task) ([]byte, error) {
		begun++
		price, err := worker.Step(ctx, "price", func(context.Context) (string, error) { priced++; return "40", nil })
		if err != nil {
			return nil, err
		}
		if err := worker.Sleep(ctx, "cool-off", time.Hour); err != nil {
			return nil, err
		}
		return worker.Call(ctx, "ask", worker.ChildTask{Function: "approve", Payload: []byte(price), Manual: true})
	}
	var run Run
	if _, err := run.Call(t.Context(), refund, worker.Task{}); !errors.Is(err, worker.ErrSuspended) || string(run.Started()["ask"].Payload) != "40" {
		t.Fatalf("without an answer: got %v, and the children %v", err, run.Started())
	}
	run.Children = worker.Handlers{"approve": func(context.Context, worker.Task) ([]byte, error) {
		return nil, worker.Fail("REJECTED", errors.New("too much"))
	}}
	_, err := run.Call(t.Context(), refund, worker.Task{})
	if e, ok := errors.AsType[*worker.ChildError](err); !ok || e.Reason != "REJECTED" || begun != 4 || priced != 1 {
		t.Errorf("got %v after %d runs and %d prices", err, begun, priced)
	}
}

func TestSaved_TypeHasChanged_FailsUnlessFieldsWereAddedOrRemoved(t *testing.T) {
	type line struct{ Cents, Count int }
	for name, c := range map[string]struct {
		saved any
		fits  bool
	}{
		"added":   {[]map[string]int{{"Cents": 7}}, true},
		"removed": {[]map[string]int{{"Cents": 7, "Count": 1, "Tax": 2}}, true},
		"renamed": {[]map[string]int{{"Amount": 7, "Count": 1}}, false},
		"retyped": {[]map[string]string{{"Cents": "7"}}, false},
		"null":    {nil, false},
	} {
		ctx, _ := Context(t.Context())
		if err := worker.Checkpoint(ctx, name, c.saved); err != nil {
			t.Fatal(err)
		}
		got, err := worker.Saved[[1]line](ctx, name)
		e, refused := errors.AsType[*worker.StepError](err)
		if c.fits && got[0].Cents != 7 || !c.fits && (!refused || e.Reason != "STEP_VALUE_INVALID") {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
}
