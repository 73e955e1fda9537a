package api_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/worker"
)

// ownedRun is a balancer with the task "run". The principal staff is its administrator, and alice an end user.
type ownedRun struct {
	*house
	as func(name string) context.Context
}

func startRun(t *testing.T, owner string, handler worker.Handler) *ownedRun {
	t.Helper()
	r := enqueueRun(t, owner)
	nothing := func(context.Context, worker.Task) ([]byte, error) { return nil, nil }
	handlers := worker.Handlers{"ask": handler, "internal": handler, "f": nothing}
	var working sync.WaitGroup
	working.Go(func() {
		_ = worker.Run(r.as("staff"), r.conn, handlers, worker.Options{Slots: 2, Log: slog.New(slog.DiscardHandler)})
	})
	t.Cleanup(working.Wait)
	return r
}

// enqueueRun is startRun without a worker.
func enqueueRun(t *testing.T, owner string) *ownedRun {
	t.Helper()
	d, as := endUsers(t)
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{Directory: d})
	r := &ownedRun{house: h, as: func(name string) context.Context { return as(t.Context(), name) }}
	run := &pb.EnqueueTask{TaskId: "run", Function: "ask", Payload: []byte("own question"), MaxAttempts: 1}
	r.text(h.tasks.Enqueue(r.as(owner), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{run}}))
	return r
}

// text returns the text of an answer, or ends the test.
func (r *ownedRun) text(answer fmt.Stringer, err error) string {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
	return answer.String()
}

// seenBy returns what each call shows of the run.
func (r *ownedRun) seenBy(name string) string {
	ctx := r.as(name)
	get := &pb.GetTaskRequest{TaskId: "run", Steps: true, View: pb.TaskView_TASK_VIEW_FULL}
	return r.text(r.tasks.GetTask(ctx, get)) +
		r.text(r.tasks.ListTasks(ctx, &pb.ListTasksRequest{Previews: true})) +
		r.text(r.tasks.ExplainTask(ctx, &pb.ExplainTaskRequest{TaskId: "run"}))
}

func TestEndUser_OwnRun_ShowsNoInnerValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRun(t, "alice", func(ctx context.Context, task worker.Task) ([]byte, error) {
			if string(task.Payload) == "own question" {
				return nil, worker.BeginAgain(ctx, []byte("inner-state"))
			}
			_ = worker.Do(ctx, "provider", func(context.Context) error { return errors.New("inner-error") })
			_, _ = worker.Step(ctx, "fallback", func(context.Context) (string, error) { return "inner-value", nil })
			tries := 0
			return worker.StepWith(ctx, "slow", worker.StepOptions{Attempts: 2}, func(ctx context.Context) ([]byte, error) {
				tries++
				if tries > 1 {
					<-ctx.Done()
				}
				return nil, errors.New("inner-try")
			})
		})
		time.Sleep(15 * time.Second)
		for _, inner := range []string{"inner-state", "inner-error", "inner-value", "inner-try"} {
			if seen := r.seenBy("staff"); !strings.Contains(seen, inner) {
				t.Errorf("the staff don't see %s in %s", inner, seen)
			}
		}
		seen := r.seenBy("alice") +
			r.text(r.tasks.CancelTask(r.as("alice"), &pb.CancelTaskRequest{TaskId: "run"})) +
			r.text(r.tasks.RetryTask(r.as("alice"), &pb.RetryTaskRequest{TaskId: "run"}))
		if strings.Contains(seen, "inner-") || !strings.Contains(seen, "own question") {
			t.Errorf("the end user sees %s", seen)
		}
	})
}

func TestEndUser_OwnRun_ShowsOnlyOwnSignals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRun(t, "alice", func(ctx context.Context, _ worker.Task) ([]byte, error) {
			_, _ = worker.Step(ctx, "first", func(context.Context) (string, error) { return "inner-value", nil })
			_, err := worker.Receive(ctx, "never", "never")
			return nil, err
		})
		for sender, value := range map[string]string{"alice": "own message", "staff": "inner-note"} {
			r.text(r.tasks.SendSignal(r.as(sender), &pb.SendSignalRequest{TaskId: "run", Name: "n", Value: []byte(value)}))
		}
		time.Sleep(15 * time.Second)
		one := &pb.GetTaskRequest{TaskId: "run", Steps: true, View: pb.TaskView_TASK_VIEW_FULL, ValueOf: "first"}
		seen := r.seenBy("alice") + r.text(r.tasks.GetTask(r.as("alice"), one))
		if strings.Contains(seen, "inner-") || !strings.Contains(seen, "own message") {
			t.Errorf("the end user sees %s", seen)
		}
	})
}

// vetoedOrder fails after a signal, and after a payment that its clean-up undoes.
func vetoedOrder(ctx context.Context, _ worker.Task) ([]byte, error) {
	if _, err := worker.Receive(ctx, "verdict", "verdict"); err != nil {
		return nil, err
	}
	if err := worker.OnAbort(ctx, "refund", worker.ChildTask{Function: "f"}); err != nil {
		return nil, err
	}
	if err := worker.Do(ctx, "charge", func(context.Context) error { return nil }); err != nil {
		return nil, err
	}
	return nil, worker.Do(ctx, "ship", func(context.Context) error { return errors.New("vetoed") })
}

func TestRetry_Options_GiveTheOwnerNoNewPower(t *testing.T) {
	drop := &pb.RetryTaskRequest{TaskId: "run", FromName: "verdict", DropSignal: true}
	repeat := &pb.RetryTaskRequest{TaskId: "run", FromName: "charge", RepeatFailed: true}
	payAgain := &pb.RetryTaskRequest{TaskId: "run", FromName: "charge"}
	skipPayment := &pb.RetryTaskRequest{TaskId: "run", FromName: "ship"}
	for name, c := range map[string]struct {
		owner, sender, caller string
		request               *pb.RetryTaskRequest
		want                  codes.Code
	}{
		"user drops the staff's signal":    {trustedUser, "staff", trustedUser, drop, codes.PermissionDenied},
		"service drops the staff's signal": {"shop", "staff", "shop", drop, codes.PermissionDenied},
		"user drops its own signal":        {trustedUser, trustedUser, trustedUser, drop, codes.OK},
		"staff drop a user's signal":       {"alice", "alice", "staff", drop, codes.OK},
		"user repeats failures":            {trustedUser, "staff", trustedUser, repeat, codes.PermissionDenied},
		"service repeats failures":         {"shop", "staff", "shop", repeat, codes.OK},
		"user pays again":                  {"alice", "staff", "alice", payAgain, codes.PermissionDenied},
		"trusted user pays again":          {trustedUser, "staff", trustedUser, payAgain, codes.OK},
		"trusted user skips the payment":   {trustedUser, "staff", trustedUser, skipPayment, codes.PermissionDenied},
		"user skips the payment":           {"alice", "staff", "alice", skipPayment, codes.PermissionDenied},
		"service skips the payment":        {"shop", "staff", "shop", skipPayment, codes.OK},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startRun(t, c.owner, vetoedOrder)
				r.text(r.tasks.SendSignal(r.as(c.sender), &pb.SendSignalRequest{TaskId: "run", Name: "verdict"}))
				time.Sleep(10 * time.Second)
				_, err := r.tasks.RetryTask(r.as(c.caller), c.request)
				if status.Code(err) != c.want {
					t.Errorf("got %v, want %v", err, c.want)
				}
			})
		})
	}
}
