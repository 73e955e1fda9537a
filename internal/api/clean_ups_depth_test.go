package api_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/worker"
)

// refundChains is the number of clean-ups of a deepRefunds.
const refundChains = 3

// deepRefunds is a failed workflow of the end user alice. Each of its clean-ups calls a chain of descendants, whose
// last task makes a refund after a minute. The clean-ups have the function "internal", and all other tasks "ask".
type deepRefunds struct {
	*ownedRun
	above, below int // the generations between the workflow and the clean-ups, and those below each clean-up
	down         atomic.Bool
	refunds      atomic.Int32
}

// withDeepRefunds runs a test with chains of several lengths, up to the longest that a workflow can have.
func withDeepRefunds(t *testing.T, test func(*testing.T, *deepRefunds)) {
	for _, d := range []*deepRefunds{{below: 2}, {below: 3}, {above: 2, below: 3}, {below: task.MaxDepth - 1}} {
		t.Run(fmt.Sprintf("%d above, %d below", d.above, d.below), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d.ownedRun = startRun(t, "alice", d.handle)
				time.Sleep(40 * time.Second)
				test(t, d)
			})
		})
	}
}

func (d *deepRefunds) handle(ctx context.Context, t worker.Task) ([]byte, error) {
	depth, _ := strconv.Atoi(string(t.Payload)) // 0 for the workflow, whose payload is no number
	next := worker.ChildTask{Function: "ask", Payload: []byte(strconv.Itoa(depth + 1))}
	last := d.above + 1 + d.below
	switch depth {
	case d.above:
		next.Function = "internal"
		for i := range refundChains {
			if err := worker.OnAbort(ctx, fmt.Sprint("undo", i), next); err != nil {
				return nil, err
			}
		}
		return nil, errors.New("sold out")
	case last - 1:
		next.Delay = time.Minute
	case last:
		if d.down.Load() {
			return nil, errors.New("down")
		}
		d.refunds.Add(1)
		return nil, nil
	}
	return worker.Call(ctx, "next", next)
}

// filters maps some filters to the number of clean-ups and their descendants that each selects.
func (d *deepRefunds) filters() map[*pb.TaskFilter]int64 {
	descendants := int64(refundChains * d.below)
	return map[*pb.TaskFilter]int64{{IdPrefix: "run"}: refundChains + descendants, {Function: "ask"}: descendants}
}

func (d *deepRefunds) wantRefunds(want int32) {
	d.t.Helper()
	time.Sleep(2 * time.Minute)
	if got := d.refunds.Load(); got != want {
		d.t.Errorf("got %d refunds, want %d", got, want)
	}
}

// failRefunds lets all chains fail, and then allows later refunds to succeed.
func (d *deepRefunds) failRefunds() {
	d.down.Store(true)
	d.wantRefunds(0)
	d.down.Store(false)
}

func TestCancelTasks_DeepDescendantsOfCleanUps_AreSpared(t *testing.T) {
	withDeepRefunds(t, func(t *testing.T, d *deepRefunds) {
		for filter, spared := range d.filters() {
			for _, dry := range []bool{true, false} {
				resp, err := d.tasks.CancelTasks(d.as("staff"), &pb.CancelTasksRequest{Filter: filter, DryRun: dry})
				if resp.GetMatched() != 0 || resp.GetCleanUps() != spared {
					t.Errorf("%v, dry run %t: got %v, %v; want %d spared", filter, dry, resp, err, spared)
				}
			}
		}
		d.wantRefunds(refundChains)
	})
}

func TestRescheduleTasks_DeepDescendantsOfCleanUps_GetNoTimeToLive(t *testing.T) {
	withDeepRefunds(t, func(t *testing.T, d *deepRefunds) {
		for filter := range d.filters() {
			resp, err := d.tasks.RescheduleTasks(d.as("staff"), &pb.RescheduleTasksRequest{
				Filter: filter, Delay: durationpb.New(time.Hour), TimeToLive: durationpb.New(time.Second),
			})
			if resp.GetChanged() != 0 || resp.GetRefused() < refundChains {
				t.Errorf("%v: got %v, %v", filter, resp, err)
			}
		}
		d.wantRefunds(refundChains)
	})
}

func TestDeleteTasks_DeepDescendantsOfFailedCleanUps_StayUntilARetrySucceeds(t *testing.T) {
	withDeepRefunds(t, func(t *testing.T, d *deepRefunds) {
		d.failRefunds()
		for filter, spared := range d.filters() {
			resp, err := d.tasks.DeleteTasks(d.as("staff"), &pb.DeleteTasksRequest{Filter: filter})
			if resp.GetCleanUps() != spared {
				t.Errorf("%v: got %v, %v; want %d spared", filter, resp, err, spared)
			}
		}
		d.text(d.tasks.RetryTasks(d.as("staff"), &pb.RetryTasksRequest{Filter: &pb.TaskFilter{Function: "internal"}}))
		d.wantRefunds(refundChains)
		resp, err := d.tasks.DeleteTasks(d.as("staff"), &pb.DeleteTasksRequest{Filter: &pb.TaskFilter{IdPrefix: "run"}})
		if resp.GetCleanUps() != 0 || resp.GetChanged() < int64(refundChains*(1+d.below)) {
			t.Errorf("after the refunds: got %v, %v", resp, err)
		}
	})
}
