package server

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func TestAfter_ResultsInTheBlobStore_ReachJoinsPipesAndOlderWorkers(t *testing.T) {
	b := startBlobs(t, Options{})
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	result := strings.Repeat("reparto ", 1<<18) // two of them exceed the payload limit
	b.work(t, worker.Handlers{
		"large": func(context.Context, worker.Task) ([]byte, error) { return []byte(result), nil },
		"count": func(ctx context.Context, t worker.Task) (counts []byte, _ error) {
			for _, in := range t.Inputs {
				body := in.Open(ctx)
				all, err := io.ReadAll(body)
				counts = fmt.Append(counts, string(all) == result, err, body.Close(), ";")
			}
			return counts, nil
		},
	}, worker.Options{Streams: map[string]worker.StreamHandler{"upper": upper}})
	for _, e := range b.client.EnqueueAll(ctx, []client.DurableTask{
		{ID: "a", Function: "large"}, {ID: "b", Function: "large"},
		{ID: "join", Function: "count", After: client.After{IDs: []string{"a", "b"}}},
		{ID: "pipe", Function: "upper", After: client.After{IDs: []string{"a"}, Pipe: true}},
		{ID: "old", Function: "old", After: client.After{IDs: []string{"a"}, Pipe: true}},
	}) {
		if e.Err != nil {
			t.Fatal(e.Err)
		}
	}
	if out, err := b.client.Wait(ctx, "join"); err != nil || string(out.Result) != strings.Repeat("true <nil> <nil>;", 2) {
		t.Errorf("the join: %q, %v", out.Result, err)
	}
	out, err := b.client.WaitLarge(ctx, "pipe")
	if err != nil {
		t.Fatal(err)
	}
	wantUpper(t, out, result)
	old, _ := testkit.Register(ctx, t, b.conn, &pb.Register{Functions: []string{"old"}, Slots: 1, Text: true})
	frame, err := old.Recv()
	if err != nil || len(frame.AssignTasks) != 1 || string(frame.AssignTasks[0].Payload) != result {
		t.Errorf("a worker that can't download has got %d tasks, %v; want the result as its payload", len(frame.GetAssignTasks()), err)
	}
}

func TestRetryTask_CallerMayNoLongerSubmitADependency_RetriesNothing(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		alice, allow := at.asAlice()
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
		defer cancel()
		last, err := alice.Chain(ctx, client.DurableTask{ID: "a", Function: "f"}, client.DurableTask{ID: "b", Function: "notify"}, client.DurableTask{ID: "c", Function: "f"})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := alice.CancelTask(ctx, "a"); err != nil {
			t.Fatal(err)
		}
		if _, err := alice.Wait(ctx, last); !strings.Contains(fmt.Sprint(err), "did not run") {
			t.Fatal(err)
		}
		allow("f")
		testkit.Eventually(t, "the right is withdrawn", func() bool {
			_, err := alice.Enqueue(ctx, client.DurableTask{Function: "notify"})
			return refusedWith(err, "MAY_NOT_SUBMIT")
		})
		if _, err := alice.RetryTask(ctx, last); !refusedWith(err, "MAY_NOT_SUBMIT") {
			t.Errorf("got %v", err)
		}
		if info, err := alice.Get(ctx, "a"); err != nil || info.Finished.IsZero() {
			t.Errorf("the first task: %+v, %v; want it still cancelled", info, err)
		}
	})
}
