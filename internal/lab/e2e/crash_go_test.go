package e2e

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// TestGoSDK_BalancerKilledInMidTask_StoredTaskRunsOnce does with a real process what the
// exam for SDKs imitates. The other SDKs have the same test in their own directories.
func TestGoSDK_BalancerKilledInMidTask_StoredTaskRunsOnce(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	flags := []string{"--store", "file:" + t.TempDir(), "--claim-window", "2m"}
	b := startBalancerAt(t, testkit.FreePort(t), flags...)
	c := dialClient(t, b.grpc)
	defer c.Close()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()

	begun, release := make(chan string, 16), make(chan struct{})
	hold := func(_ context.Context, task worker.Task) ([]byte, error) {
		begun <- task.ID
		select {
		case <-release:
		case <-ctx.Done():
		}
		return []byte(task.ID), nil
	}
	running.Go(func() {
		_ = worker.Run(ctx, b.conn, worker.Handlers{"hold": hold}, worker.Options{Slots: 4, Log: slog.New(slog.DiscardHandler)})
	})
	type answer struct {
		client.Outcome
		err error
	}
	stored, repeated, lost := make(chan answer, 1), make(chan answer, 1), make(chan answer, 1)
	running.Go(func() {
		out, err := c.Run(ctx, client.DurableTask{Function: "hold", ID: "stored"})
		stored <- answer{out, err}
	})
	c.SubmitFunc(ctx, client.Task{Function: "hold", ID: "repeated", Idempotent: true}, func(out client.Outcome, err error) { repeated <- answer{out, err} })
	c.SubmitFunc(ctx, client.Task{Function: "hold", ID: "lost"}, func(out client.Outcome, err error) { lost <- answer{out, err} })
	testkit.Eventually(t, "three handlers run", func() bool { return len(begun) == 3 })
	// After this write, the assignment before it is on the disk too.
	if _, err := c.Enqueue(ctx, client.DurableTask{Function: "other"}); err != nil {
		t.Fatal(err)
	}

	b.Kill()
	if a := testkit.Receive(t, "the error of lost", lost); !errors.Is(a.err, client.ErrFateUnknown) {
		t.Errorf("a task that is not idempotent ended with %v, want an unknown fate", a.err)
	}
	close(release)
	startBalancerAt(t, b.grpc, flags...)
	for id, done := range map[string]chan answer{"stored": stored, "repeated": repeated} {
		if a := testkit.Receive(t, "the result of "+id, done); a.err != nil || string(a.Result) != id {
			t.Errorf("task %s ended with %q, %v", id, a.Result, a.err)
		}
	}
	runs := map[string]int{}
	for len(begun) > 0 {
		runs[<-begun]++
	}
	if runs["stored"] != 1 || runs["lost"] != 1 {
		t.Errorf("the tasks began %v times; want stored and lost once each", runs)
	}
}
