package api_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/worker"
)

// withdrawal is a workflow that makes a payout and then waits. Both happen at the end of a chain of `levels` nested
// child tasks, or in the root task if `levels` is 0. Each child has a retention of only a second.
type withdrawal struct {
	levels  int
	payouts atomic.Int32
}

func (w *withdrawal) handle(ctx context.Context, t worker.Task) ([]byte, error) {
	if level := strings.Count(string(t.Payload), ">"); level < w.levels {
		return worker.Call(ctx, "child", worker.ChildTask{
			Function: "ask", Payload: []byte(strings.Repeat(">", level+1)),
			Retention: time.Second, FailedRetention: time.Second,
		})
	}
	if err := worker.Sleep(ctx, "cool-off", time.Second); err != nil {
		return nil, err
	}
	err := worker.Do(ctx, "payout", func(context.Context) error {
		w.payouts.Add(1)
		time.Sleep(5 * time.Second)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return nil, worker.Sleep(ctx, "settle", time.Hour)
}

func (r *ownedRun) cancelAfter(d time.Duration) {
	time.Sleep(d)
	r.text(r.tasks.CancelTask(r.as("staff"), &pb.CancelTaskRequest{TaskId: "run"}))
	time.Sleep(2 * time.Minute)
}

func TestRetry_EndUser_RepeatsNoPayout(t *testing.T) {
	for _, c := range []struct {
		user, command string
		levels        int
		cancelled     time.Duration
		want          codes.Code
		payouts       int32
	}{
		{"alice", "run", 0, time.Minute, codes.OK, 1},
		{"alice", "run", 1, time.Minute, codes.OK, 1},
		{"alice", "run --from settle", 0, time.Minute, codes.OK, 1},
		{"alice", "run --from payout", 0, time.Minute, codes.PermissionDenied, 1},
		{"alice", "run --from payout --dry-run", 0, time.Minute, codes.PermissionDenied, 1},
		{"alice", "run --from child", 1, time.Minute, codes.PermissionDenied, 1},
		// These two cases cancel the workflow after 3 s, while its payout step is still running.
		{"alice", "run --from cool-off", 0, 3 * time.Second, codes.PermissionDenied, 1},
		{"alice", "run --from child", 1, 3 * time.Second, codes.PermissionDenied, 1},
		{trustedUser, "run --from payout", 0, time.Minute, codes.OK, 2},
		{"shop", "run --from payout", 0, time.Minute, codes.OK, 2},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &withdrawal{levels: c.levels}
				r := startRun(t, c.user, w.handle)
				r.cancelAfter(c.cancelled)
				_, err := r.repair(c.user, c.command)
				time.Sleep(time.Minute)
				if status.Code(err) != c.want || w.payouts.Load() != c.payouts {
					t.Errorf("got %v, and %d payouts", err, w.payouts.Load())
				}
			})
		})
	}
}

func TestRetry_ChildIsDeleted_OnlyAnEndUserIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRun(t, "alice", (&withdrawal{levels: 1}).handle)
		r.cancelAfter(time.Minute)
		child := &pb.DeleteTaskRequest{TaskId: r.repairs("run")[0].GetTaskId()}
		if _, err := r.tasks.DeleteTask(r.as("alice"), child); status.Code(err) != codes.FailedPrecondition {
			t.Fatalf("the user's deletion: %v", err)
		}
		r.text(r.tasks.DeleteTask(r.as("staff"), child))
		if _, err := r.repair("alice", "run"); status.Code(err) != codes.PermissionDenied {
			t.Errorf("the user's retry: %v", err)
		}
		for _, dry := range []bool{true, false} {
			all := &pb.RetryTasksRequest{Filter: &pb.TaskFilter{Function: "ask"}, DryRun: dry}
			if resp, err := r.tasks.RetryTasks(r.as("alice"), all); resp.GetRefused() != 1 || resp.GetMatched() != 0 {
				t.Errorf("the user's bulk retry: %v, %v", resp, err)
			}
		}
		resp, err := r.repair("staff", "run")
		if !slices.Equal(resp.GetPlan().GetDeletedChildren(), []string{"child"}) {
			t.Errorf("got %v, %v", resp.GetPlan(), err)
		}
		time.Sleep(time.Minute)
	})
}

func TestRetry_DescendantsArePastTheirRetention_TheyContinue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &withdrawal{levels: 3}
		r := startRun(t, "shop", w.handle)
		r.cancelAfter(time.Minute)
		r.text(r.repair("shop", "run"))
		r.cancelAfter(time.Minute)
		if w.payouts.Load() != 1 {
			t.Fatalf("got %d payouts", w.payouts.Load())
		}
		child := r.repairs("run")[0].GetTaskId()
		r.text(r.tasks.DeleteTask(r.as("shop"), &pb.DeleteTaskRequest{TaskId: "run"}))
		if _, err := r.tasks.GetTask(r.as("shop"), &pb.GetTaskRequest{TaskId: child}); status.Code(err) != codes.NotFound {
			t.Errorf("without its parent, the child gets %v", err)
		}
	})
}

func TestDryRun_TaskInAGraph_ChangesNoTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRun(t, "shop", func(context.Context, worker.Task) ([]byte, error) { return nil, errors.New("down") })
		r.text(r.tasks.Enqueue(r.as("shop"), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{
			{TaskId: "second", Function: "f", After: &pb.After{TaskIds: []string{"run"}}},
			{TaskId: "third", Function: "f", After: &pb.After{TaskIds: []string{"second"}}},
		}}))
		time.Sleep(time.Minute)
		before := r.seenBy("staff")
		resp, err := r.repair("shop", "second --dependents --dry-run")
		time.Sleep(time.Minute)
		if resp.GetDependents().GetRetried() != 1 || resp.GetPlan() == nil || r.seenBy("staff") != before {
			t.Errorf("got %v, %v, and then %s", resp, err, r.seenBy("staff"))
		}
	})
}

// When an end user retries a workflow, a failed step must keep its idempotency key, or it could pay twice. The test
// checks this for a step that the retry plan can't list: the handler replaces the step's error with a new error, so the
// balancer never learns the step's name.
func TestRetry_EndUserDropsSignal_UnknownStepKeepsItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys, bothSent := make(chan string, 2), make(chan struct{})
		r := startRun(t, "alice", func(ctx context.Context, _ worker.Task) ([]byte, error) {
			<-bothSent // a run that has ended refuses the second signal
			if _, err := worker.Receive(ctx, "account", "account"); err != nil {
				return nil, err
			}
			_ = worker.Do(ctx, "payout", func(ctx context.Context) error {
				key, _ := worker.StepKey(ctx)
				keys <- key
				return errBank
			})
			return nil, errors.New("please try later")
		})
		for range 2 {
			r.text(r.tasks.SendSignal(r.as("alice"), &pb.SendSignalRequest{TaskId: "run", Name: "account"}))
		}
		close(bothSent)
		r.settled()
		r.text(r.tasks.RetryTask(r.as("alice"), &pb.RetryTaskRequest{TaskId: "run", FromName: "account", DropSignal: true}))
		if first, second := <-keys, <-keys; first != second {
			t.Errorf("the payout has had the keys %s and %s", first, second)
		}
	})
}

func TestAdvice_BatchWithCleanUp_PaysNobodyTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls [3]atomic.Int32
		r := startRun(t, "shop", func(ctx context.Context, t worker.Task) ([]byte, error) {
			if t.Function == "internal" {
				person := t.Payload[0]
				if calls[person].Add(1) == 1 && person == 1 {
					time.Sleep(time.Second)
					return nil, errBank
				}
				return nil, nil
			}
			if err := worker.OnAbort(ctx, "alert", worker.ChildTask{Function: "f"}); err != nil {
				return nil, err
			}
			var people []worker.ChildTask
			for i := range calls {
				people = append(people, worker.ChildTask{Function: "internal", Payload: []byte{byte(i)}})
			}
			started, err := worker.StartAll(ctx, "pay", people)
			if err == nil {
				_, err = worker.WaitAll(ctx, started...)
			}
			return nil, err
		})
		r.settled()
		_, refusal := r.repair("shop", "run")
		advice := advisedRetry.FindStringSubmatch(fmt.Sprint(refusal))
		if advice == nil || !strings.Contains(advice[2], "clean-ups that have run: alert") {
			t.Fatalf("got %v", refusal)
		}
		r.text(r.repair("shop", advice[1]))
		state := r.settled().GetState()
		got := []int32{calls[0].Load(), calls[1].Load(), calls[2].Load()}
		if state != pb.TaskState_TASK_STATE_SUCCEEDED || !slices.Equal(got, []int32{1, 2, 1}) {
			t.Errorf("after %q the run is %v, with the calls %v", advice[1], state, got)
		}
	})
}
