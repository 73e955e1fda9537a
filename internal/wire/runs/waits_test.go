package runs

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
)

func TestOutline_SignalsAndTimeouts_HaveTheirRows(t *testing.T) {
	at := func(second int64) *timestamppb.Timestamp { return &timestamppb.Timestamp{Seconds: second} }
	step := func(name string, kind pb.StepKind, start, end int64) *pb.TaskStep {
		return &pb.TaskStep{Name: name, Kind: kind, StartTime: at(start), EndTime: at(end)}
	}
	const sleep, receive = pb.StepKind_STEP_KIND_SLEEP, pb.StepKind_STEP_KIND_RECEIVE
	focus := &pb.Task{
		TaskId: "t", Function: "f", State: pb.TaskState_TASK_STATE_SCHEDULED, EnqueueTime: at(1), AwaitedSignals: []string{"m"},
		Steps: []*pb.TaskStep{
			step("a~timeout", sleep, 1, 1000), step("a", receive, 2, 2),
			step("b~timeout", sleep, 3, 4), step("b", receive, 5, 5),
			step("c~timeout", sleep, 6, 1000),
		},
		Signals: []*pb.TaskSignal{{Name: "m", TakenBy: "a", Value: []byte("hi"), SendTime: at(2)}},
	}
	focus.Signals = append(focus.Signals, slices.Repeat([]*pb.TaskSignal{{Name: "x", SendTime: at(7)}}, lastSteps+2)...)
	now, n := time.Unix(10, 0), &Node{ID: "t"}
	n.fill(focus, now)
	outline, err := (&Run{Nodes: []*Node{n}, focus: focus, now: now}).Outline(t.Context(), nil, Folding{})
	if err != nil || n.State != Waiting {
		t.Fatalf("the task is %s, %v", n.State, err)
	}
	var got []string
	for _, r := range outline.Rows[0].Rows {
		got = append(got, fmt.Sprintf("%s %s %d %s %v %s%s", r.Kind, r.Name, r.Number, r.State, r.Length(now), r.Signals, r.Value))
	}
	want := []string{
		"sleep a~timeout 0 SUCCEEDED 1s []", "receive a 0 SUCCEEDED 0s [m]hi",
		"sleep b~timeout 0 SUCCEEDED 1s []", "receive b 0 SUCCEEDED 0s []",
		"sleep c~timeout 0 WAITING 4s []",
		"signal x 0 UNREAD 3s []", "signals  2 UNREAD 3s []", "signal m 0 WAITING 0s []",
	}
	if got = slices.Compact(got); !slices.Equal(got, want) {
		t.Errorf("the rows are\n%q; want\n%q", got, want)
	}
}
