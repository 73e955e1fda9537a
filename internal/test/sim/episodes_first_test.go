package sim

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/schedules"
	pb "reparto/gen/reparto/v1"
)

func TestKeepFirst_KeyHasAnUnfinishedTask_EachDoorAnswersWithIt(t *testing.T) {
	for _, balancers := range []int{1, 2} {
		enact(t, balancers, first, func(x *episode) {
			x.enqueue("a", first, script{Takes: 10 * time.Second})
			if s := x.enqueue("b", first, script{}); s.firstID != "a" {
				x.t.Errorf("Enqueue: got %q, %s", s.firstID, s.refusal)
			}
			req, resp := &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: first, Key: "k"}}}, &pb.EnqueueResponse{}
			x.must(nil, x.caller.Invoke(x.ctx, pb.TaskService_Enqueue_FullMethodName, req, resp))
			if r := resp.GetResults()[0]; r.GetTaskId() != "a" || !r.GetExisted() || r.GetState() != pb.TaskState_TASK_STATE_RUNNING {
				x.t.Errorf("without an ID: got %v", r)
			}
			ticks := schedules.New(x.caller.Client)
			x.must(ticks.Put(x.ctx, schedules.Schedule{ID: "s", Every: time.Second, Task: schedules.Task{Function: first, Key: "k"}}))
			time.Sleep(3 * time.Second)
			if s, err := ticks.Get(x.ctx, "s"); err != nil || !strings.Contains(fmt.Sprint(s), "OVERLAP") {
				x.t.Errorf("schedule: got %+v, %v", s, err)
			}
			x.must(nil, ticks.Delete(x.ctx, "s"))
			wantFirst := func(o client.Outcome, err error) {
				if err != nil || string(o.Result) != "a#1" {
					x.t.Errorf("got %q, %v", o.Result, err)
				}
			}
			x.processes.Go(func() { wantFirst(x.caller.Run(x.ctx, client.DurableTask{Function: first, Key: "k"})) })
			wantFirst(x.submit(x.ctx, "c", first, script{}))
			x.attempt(x.enqueue("d", first, script{}), 0)
		})
	}
}

func TestKeepFirst_CallerOfTheFirstLeaves_TaskRunsForTheOthers(t *testing.T) {
	enact(t, 2, first, func(x *episode) {
		ctx, leave := context.WithCancel(x.ctx)
		x.processes.Go(func() { _, _ = x.submit(ctx, "a", first, script{Takes: 5 * time.Second}) })
		time.Sleep(time.Second)
		id := x.enqueue("b", first, script{}).firstID
		leave()
		x.must(x.caller.Wait(x.ctx, id))
	})
}
