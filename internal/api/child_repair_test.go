package api_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/worker"
)

// orders is the handler of a batch, and of its children, which have clean-ups and fail until they are mended.
type orders struct {
	children       int
	mended         atomic.Bool
	charged, tried atomic.Int32
}

func (o *orders) handle(ctx context.Context, task worker.Task) ([]byte, error) {
	if len(task.Payload) == 0 {
		return nil, o.order(ctx)
	}
	batch := make([]worker.ChildTask, o.children)
	for i := range batch {
		batch[i].Function = "ask"
	}
	started, err := worker.StartAll(ctx, "item", batch)
	if err == nil {
		_, err = worker.WaitAll(ctx, started...)
	}
	return nil, err
}

func (o *orders) order(ctx context.Context) error {
	_, err := worker.Step(ctx, "charge", func(context.Context) (int32, error) { return o.charged.Add(1), nil })
	if err := errors.Join(err, worker.OnAbort(ctx, "undo", worker.ChildTask{Function: "f"})); err != nil {
		return err
	}
	return worker.Do(ctx, "reserve", func(ctx context.Context) error {
		o.tried.Add(1)
		if !o.mended.Load() {
			return errors.New("the warehouse is down")
		}
		time.Sleep(5 * time.Second)
		return ctx.Err()
	})
}

// repairs returns the request that repairs each child of a task.
func (r *ownedRun) repairs(parent string) (all []*pb.RetryTaskRequest) {
	page, err := r.tasks.ListTasks(r.as("staff"), &pb.ListTasksRequest{Filter: &pb.TaskFilter{ParentId: parent}})
	r.text(page, err)
	for _, child := range page.GetTasks() {
		all = append(all, &pb.RetryTaskRequest{TaskId: child.GetTaskId(), FromName: "reserve"})
	}
	return all
}

func (r *ownedRun) wantState(id string, want pb.TaskState) {
	r.t.Helper()
	resp, err := r.tasks.GetTask(r.as("staff"), &pb.GetTaskRequest{TaskId: id})
	if resp.GetTask().GetState() != want {
		r.t.Fatalf("got %v, %v; want %v", resp, err, want)
	}
}

func TestRepair_SeveralChildren_NoneIsCancelledForAnother(t *testing.T) {
	for _, pause := range []time.Duration{0, 2 * time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			o := &orders{children: 3}
			r := startRun(t, "shop", o.handle)
			time.Sleep(time.Minute)
			o.mended.Store(true)
			for _, repair := range r.repairs("run") {
				r.text(r.tasks.RetryTask(r.as("shop"), repair))
				time.Sleep(pause)
			}
			time.Sleep(time.Minute)
			r.wantState("run", pb.TaskState_TASK_STATE_SUCCEEDED)
			if o.charged.Load() != 3 || o.tried.Load() != 6 {
				t.Errorf("with a pause of %v: %d charges and %d tries", pause, o.charged.Load(), o.tried.Load())
			}
		})
	}
}

func TestRepair_AncestorWasCancelled_NeedsItsRetryFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &orders{children: 1}
		o.mended.Store(true)
		r := startRun(t, "shop", o.handle)
		time.Sleep(2 * time.Second)
		r.text(r.tasks.CancelTask(r.as("staff"), &pb.CancelTaskRequest{TaskId: "run"}))
		time.Sleep(time.Minute)
		repair := r.repairs("run")[0]
		repair.FromName = "undo"
		_, err := r.tasks.RetryTask(r.as("shop"), repair)
		if !strings.Contains(status.Convert(err).Message(), `first use "reparto retry run"`) {
			t.Fatalf("got %v", err)
		}
		for _, req := range []*pb.RetryTaskRequest{{TaskId: "run"}, repair} {
			r.text(r.tasks.RetryTask(r.as("shop"), req))
			time.Sleep(10 * time.Second) // less than the ancestors' delay
		}
		r.wantState("run", pb.TaskState_TASK_STATE_SUCCEEDED)
	})
}

func TestRepair_CallerMayNotRetryTheParent_ChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRun(t, "alice", func(ctx context.Context, task worker.Task) ([]byte, error) {
			switch string(task.Payload) {
			case "own question":
				middle := worker.ChildTask{Function: "ask", Payload: []byte("middle"), Detach: true}
				middle.OnFinish.Function = "staff.only"
				_, err := worker.Start(ctx, "middle", middle)
				return nil, err
			case "middle":
				return worker.Call(ctx, "item", worker.ChildTask{Function: "ask"})
			}
			return nil, worker.Do(ctx, "reserve", func(context.Context) error { return errors.New("down") })
		})
		time.Sleep(time.Minute)
		middle := r.repairs("run")[0].GetTaskId()
		_, err := r.tasks.RetryTask(r.as("alice"), r.repairs(middle)[0])
		if status.Code(err) != codes.PermissionDenied {
			t.Errorf("got %v", err)
		}
		r.wantState(middle, pb.TaskState_TASK_STATE_FAILED)
	})
}

func TestEndUser_StepBacksOff_SeesNeitherErrorNorValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRun(t, "alice", func(ctx context.Context, _ worker.Task) ([]byte, error) {
			_, _ = worker.Step(ctx, "quote", func(context.Context) (string, error) { return "inner-value", nil })
			tries := worker.StepOptions{Attempts: 3, Backoff: time.Hour}
			return nil, worker.DoWith(ctx, "charge", tries, func(context.Context) error { return errors.New("inner-try") })
		})
		time.Sleep(time.Minute)
		if seen := r.seenBy("staff"); strings.Count(seen, "inner-try") != 2 {
			t.Errorf("the staff see %s", seen)
		}
		alice := r.as("alice")
		value := &pb.GetTaskRequest{TaskId: "run", Steps: true, View: pb.TaskView_TASK_VIEW_FULL, ValueOf: "quote"}
		seen := r.seenBy("alice") + r.text(r.tasks.GetTask(alice, value)) +
			r.text(r.tasks.RescheduleTask(alice, &pb.RescheduleTaskRequest{TaskId: "run"})) +
			r.text(r.tasks.CancelTask(alice, &pb.CancelTaskRequest{TaskId: "run"})) +
			r.text(r.tasks.WaitTask(alice, &pb.WaitTaskRequest{TaskId: "run"}))
		if strings.Contains(seen, "inner-") {
			t.Errorf("the end user sees %s", seen)
		}
	})
}

func TestRepair_AncestorHasExpiredInItsWait_ContinuesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &orders{children: 1}
		o.mended.Store(true)
		r := startRun(t, "shop", o.handle)
		time.Sleep(time.Minute)
		brief := &pb.EnqueueTask{TaskId: "brief", Function: "ask", Payload: []byte("batch"), TimeToLive: durationpb.New(4 * time.Second)}
		r.text(r.tasks.Enqueue(r.as("shop"), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{brief}}))
		time.Sleep(time.Minute)
		r.wantState("brief", pb.TaskState_TASK_STATE_EXPIRED)
		repair := r.repairs("brief")[0]
		repair.FromName = "undo"
		r.text(r.tasks.RetryTask(r.as("shop"), repair))
		time.Sleep(10 * time.Second) // less than the ancestors' delay
		r.wantState("brief", pb.TaskState_TASK_STATE_SUCCEEDED)
	})
}

func TestRepair_ThreeAncestorsHaveFailed_AllContinueAndNothingIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &orders{}
		below := map[string]string{"own question": "upper", "upper": "lower", "lower": ""}
		r := startRun(t, "shop", func(ctx context.Context, task worker.Task) ([]byte, error) {
			payload, isAncestor := below[string(task.Payload)]
			if !isAncestor {
				return nil, o.order(ctx)
			}
			return worker.Call(ctx, "item", worker.ChildTask{Function: "ask", Payload: []byte(payload)})
		})
		time.Sleep(time.Minute)
		upper := r.repairs("run")[0].GetTaskId()
		lower := r.repairs(upper)[0].GetTaskId()
		r.wantState("run", pb.TaskState_TASK_STATE_FAILED)
		o.mended.Store(true)

		r.text(r.tasks.RetryTask(r.as("shop"), r.repairs(lower)[0]))

		time.Sleep(10 * time.Second) // less than the ancestors' delay
		for _, id := range []string{lower, upper, "run"} {
			r.wantState(id, pb.TaskState_TASK_STATE_SUCCEEDED)
		}
		if o.charged.Load() != 1 || o.tried.Load() != 2 {
			t.Errorf("%d charges and %d tries, want 1 and 2", o.charged.Load(), o.tried.Load())
		}
	})
}
