package repartotest_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"testing"

	"google.golang.org/grpc"

	"reparto/client"
	"reparto/repartotest"
	"reparto/worker"
)

func TestSnooze_OneAttemptAllowed_RunsAgainAndKeepsTheErrorsType(t *testing.T) {
	b := repartotest.Start(t)
	b.Work(worker.Handlers{"f": func(_ context.Context, task worker.Task) ([]byte, error) {
		if task.Attempt == 1 {
			return nil, fmt.Errorf("not yet: %w", worker.Snooze(0))
		}
		return nil, worker.Fail("GONE", fmt.Errorf("load: %w", &fs.PathError{Err: os.ErrNotExist}))
	}}, worker.Options{})
	_, err := b.Client().Run(t.Context(), client.DurableTask{ID: "t", Function: "f", MaxAttempts: 1})
	if failed, ok := errors.AsType[*client.TaskError](err); !ok || failed.Reason != "GONE" || failed.ErrorType != "*fs.PathError" {
		t.Fatalf("got %#v", err)
	}
	info, err := b.Client().Get(t.Context(), "t")
	if err != nil || len(info.Attempts) != 2 {
		t.Fatalf("got %+v, %v", info, err)
	}
	if first, ok := errors.AsType[*client.TaskError](info.Attempts[0].Err); !ok || first.Reason != "SNOOZED" {
		t.Errorf("the first attempt ended with %#v", info.Attempts[0].Err)
	}
}

func TestFromContext_HandlerClosesIt_StaysOpen(t *testing.T) {
	b := repartotest.Start(t)
	b.Work(worker.Handlers{"f": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		_ = client.FromContext(ctx).Close()
		_, err := client.FromContext(ctx).Enqueue(ctx, client.DurableTask{Function: "other"})
		return nil, err
	}}, worker.Options{})
	if _, err := b.Client().Submit(t.Context(), client.Task{Function: "f"}); err != nil {
		t.Error(err)
	}
}

func TestWithMiddleware_SubmitAndEnqueue_ChangeACopy(t *testing.T) {
	b := repartotest.Start(t)
	b.Work(worker.Handlers{"f": func(_ context.Context, task worker.Task) ([]byte, error) {
		return []byte(task.Key + task.Metadata["own"] + task.Metadata["request"]), nil
	}}, worker.Options{})
	c := b.Client(client.WithMiddleware(func(_ context.Context, t *client.Outgoing) { t.Key, t.Metadata["request"] = "a", "c" }))
	own := map[string]string{"own": "b"}
	if out, err := c.Submit(t.Context(), client.Task{Function: "f", Metadata: own}); err != nil || string(out.Result) != "abc" {
		t.Errorf("submitted: %q, %v", out.Result, err)
	}
	tasks := []client.DurableTask{{Function: "f", Metadata: own}}
	if out, err := c.Wait(t.Context(), c.EnqueueAll(t.Context(), tasks)[0].ID); err != nil || string(out.Result) != "abc" {
		t.Errorf("enqueued: %q, %v", out.Result, err)
	}
	if len(own) != 1 || tasks[0].Key != "" {
		t.Errorf("the caller's task is now %+v", tasks[0])
	}
}

func TestRun_SignalEndsTheHandlersProgram_GivesTheTaskBackBetweenTheHooks(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("needs a shell with signals")
	}
	b := repartotest.Start(t)
	if _, err := b.Client().Enqueue(t.Context(), client.DurableTask{ID: "t", Function: "f", MaxAttempts: 1}); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var calls []string
	hook := func(name string) func(context.Context) error {
		return func(ctx context.Context) error {
			calls = append(calls, name)
			return ctx.Err()
		}
	}
	conn, err := grpc.NewClient(b.Address(), worker.DialOptions(nil)...)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	err = worker.Run(ctx, conn, worker.Handlers{"f": func(context.Context, worker.Task) ([]byte, error) {
		defer stop()
		calls = append(calls, "handler")
		return nil, exec.Command("sh", "-c", "kill -TERM $$").Run()
	}}, worker.Options{OnStart: hook("start"), OnStop: hook("stop")})
	if err != nil || !slices.Equal(slices.Compact(calls), []string{"start", "handler", "stop"}) {
		t.Errorf("got %v after %v", err, calls)
	}
	if info, err := b.Client().Get(t.Context(), "t"); err != nil || info.State == client.Failed {
		t.Errorf("got %+v, %v", info, err)
	}
}
