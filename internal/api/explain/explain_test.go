package explain

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

func TestExplanationToWire_AllFields_AreConverted(t *testing.T) {
	base := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	full := dispatch.Explanation{Workers: 1, Slots: 2, FreeSlots: 1, Paused: true, Position: 5, WorkerID: "w1", Running: time.Minute, LastHeard: time.Second, Attempt: 2}
	same := func(change func(*pb.ExplainTaskResponse)) *pb.ExplainTaskResponse {
		to := &pb.ExplainTaskResponse{TaskId: "a", Workers: 1, Slots: 2, FreeSlots: 1, Paused: true, Position: 5, WorkerId: "w1", Attempt: 2}
		change(to)
		return to
	}
	for what, c := range map[string]struct {
		state   task.State
		awaited bool
		heard   time.Duration
		want    *pb.ExplainTaskResponse
	}{
		"queued": {task.Queued, false, 1, same(func(to *pb.ExplainTaskResponse) {})},
		"scheduled": {task.Scheduled, false, 1, same(func(to *pb.ExplainTaskResponse) {
			to.RunAt, to.WaitsFor = timestamppb.New(base), []string{"delay"}
		})},
		"running": {task.Running, false, time.Second, same(func(to *pb.ExplainTaskResponse) {
			to.RunningFor, to.LastHeardAgo = durationpb.New(time.Minute), durationpb.New(time.Second)
		})},
		"running out of sight": {task.Running, false, -1, same(func(to *pb.ExplainTaskResponse) { to.RunningFor = durationpb.New(time.Minute) })},
		"awaited":              {task.Running, true, -1, same(func(to *pb.ExplainTaskResponse) { to.RunAt, to.WaitsFor = timestamppb.New(base), []string{"worker"} })},
		"over":                 {task.Succeeded, false, 1, &pb.ExplainTaskResponse{TaskId: "a"}},
	} {
		x := full
		x.Record, x.Awaited, x.LastHeard = &task.Record{Task: task.Task{ID: "a", Function: "f"}, State: c.state, Due: base}, c.awaited, c.heard
		got := explanationToWire(&x, nil)
		if got.Explanation == "" {
			t.Errorf("%s: nothing is said", what)
		}
		got.Explanation, c.want.State = "", pb.TaskState(c.state)
		if !proto.Equal(got, c.want) {
			t.Errorf("%s: got\n%v\nwant\n%v", what, got, c.want)
		}
	}
}

func TestExplanationToWire_HandlerOfTheTaskIsStuck_SaysSoInEachState(t *testing.T) {
	for _, state := range []task.State{task.Running, task.Failed} {
		x := dispatch.Explanation{Record: &task.Record{State: state}, StuckAt: []string{"w1"}}
		if !explanationToWire(&x, nil).GetStuck() {
			t.Errorf("%v: stuck is not set", state)
		}
	}
}

func TestState_TaskIsInTheOverflow_SaysSo(t *testing.T) {
	for _, overflow := range []bool{false, true} {
		text := State(&dispatch.Explanation{Record: &task.Record{State: task.Queued}, Overflow: overflow}, nil)
		if strings.Contains(text, "in the overflow") != overflow {
			t.Errorf("overflow is %t, and the explanation is %q", overflow, text)
		}
	}
}
