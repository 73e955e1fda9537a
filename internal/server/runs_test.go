package server

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/wire/dial"
	"reparto/worker"
)

// beginRun enqueues the task "p" of the function f, and starts a worker with two slots.
func beginRun(t *testing.T, b *linked, h worker.Handlers) {
	testkit.Background(t, func(ctx context.Context) error { return worker.Run(ctx, b.conn, h, worker.Options{Slots: 2}) })
	if _, err := b.Enqueue(t.Context(), client.DurableTask{ID: "p", Function: "f"}); err != nil {
		t.Fatal(err)
	}
}

func TestRun_Suspended_HasOneOutputAndAnExplanation(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		beginRun(t, b, worker.Handlers{"f": func(ctx context.Context, task worker.Task) ([]byte, error) {
			if err := worker.Emit(ctx, []byte("x")); err != nil || task.Attempt == 1 {
				return nil, worker.Snooze(time.Second)
			}
			if err := worker.Sleep(ctx, "nap", time.Second); err != nil {
				return nil, err
			}
			return worker.Call(ctx, "c", worker.ChildTask{Function: "missing"})
		}})
		explained := func(want ...string) *pb.ExplainTaskResponse {
			t.Helper()
			time.Sleep(500 * time.Millisecond)
			x, err := pb.NewTaskServiceClient(b.conn).ExplainTask(t.Context(), &pb.ExplainTaskRequest{TaskId: "p"})
			for _, part := range want {
				if !strings.Contains(x.GetExplanation(), part) {
					t.Fatalf("got %v, %v; want %q", x, err, part)
				}
			}
			return x
		}
		output := testkit.ReadOutput(t, b.conn, &pb.ReadOutputRequest{TaskId: "p", Follow: true})
		output.Want("1:1 x", "restarted", "2:1 x")
		explained("It sleeps until")
		output.Want("3:1 x")
		child := explained("waits for children: p@child-", "No connected worker offers the function missing").GetWaiting().GetTaskIds()[0]
		if _, err := b.CancelTask(t.Context(), "p"); err != nil {
			t.Fatal(err)
		}
		output.Want("CANCELLED")
		synctest.Wait()
		if _, err := b.RetryTask(t.Context(), child); !refusedWith(err, "PARENT_FINISHED") {
			t.Errorf("a retry of the child: %v", err)
		}
	})
}

func TestRun_ManyCallsInTurn_OnlyTheFirstOnesSuspend(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		beginRun(t, b, worker.Handlers{
			"f": func(ctx context.Context, task worker.Task) (_ []byte, err error) {
				for i := 0; i < 100 && err == nil; i++ {
					_, err = worker.Call(ctx, fmt.Sprint(i), worker.ChildTask{Function: "g"})
				}
				return fmt.Append(nil, task.Attempt), err
			},
			"g": func(context.Context, worker.Task) ([]byte, error) {
				time.Sleep(time.Second)
				return nil, nil
			},
		})
		if out, err := b.Wait(t.Context(), "p"); err != nil || string(out.Result) != "32" {
			t.Errorf("%s attempts, %v; want 32", out.Result, err)
		}
	})
}

func TestRun_WorkerMayNotSubmitTheChild_IsRefused(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		file := filepath.Join(t.TempDir(), "auth.yaml")
		text := fmt.Appendf(nil, "principals:\n- name: w\n  tokens: [sha256:%x]\n  submit: [f]\n  work: [f]\n", sha256.Sum256([]byte("secret-of-worker")))
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
		token, err := dial.Token("secret-of-worker", siteAddress)
		if err != nil {
			t.Fatal(err)
		}
		b := at.balancer("a", Options{Auth: file}, token)
		beginRun(t, b, worker.Handlers{"f": func(ctx context.Context, _ worker.Task) ([]byte, error) {
			return worker.Call(ctx, "c", worker.ChildTask{Function: "pay"})
		}})
		if _, err := b.Wait(t.Context(), "p"); !strings.Contains(fmt.Sprint(err), "MAY_NOT_SUBMIT") {
			t.Errorf("got %v", err)
		}
	})
}

func TestRun_ResultsOfChildrenInTheBlobStore_ReachTheParent(t *testing.T) {
	b := startBlobs(t, Options{})
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	result := strings.Repeat("reparto ", 1<<18) // two of them exceed the payload limit
	b.work(t, worker.Handlers{
		"large": func(context.Context, worker.Task) ([]byte, error) { return []byte(result), nil },
		"f": func(ctx context.Context, _ worker.Task) ([]byte, error) {
			children, err := worker.StartAll(ctx, "c", []worker.ChildTask{{Function: "large"}, {Function: "large"}})
			if err != nil {
				return nil, err
			}
			all, err := worker.WaitAll(ctx, children...)
			return fmt.Append(nil, len(all) == 2 && string(all[0]) == result && string(all[1]) == result), err
		},
	}, worker.Options{})
	if _, err := b.client.Enqueue(ctx, client.DurableTask{ID: "p", Function: "f"}); err != nil {
		t.Fatal(err)
	}
	if out, err := b.client.Wait(ctx, "p"); err != nil || string(out.Result) != "true" {
		t.Errorf("got %q, %v", out.Result, err)
	}
}
