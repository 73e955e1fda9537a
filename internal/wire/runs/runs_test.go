package runs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
)

// balancer answers the calls of Read from its tasks. fault, if set, runs before each.
type balancer struct {
	pb.TaskServiceClient
	tasks []*pb.Task
	calls atomic.Int32
	fault func(context.Context) error
}

func second(n int) *timestamppb.Timestamp { return timestamppb.New(time.Unix(int64(n), 0)) }

func (b *balancer) add(id, function string, s State, after ...string) *pb.Task {
	t := &pb.Task{
		TaskId: id, Function: function, State: pb.TaskState(pb.TaskState_value["TASK_STATE_"+string(s)]), EnqueueTime: second(0),
		After: &pb.After{TaskIds: after}, AfterCount: int32(len(after)),
	}
	b.tasks = append(b.tasks, t)
	return t
}

func (b *balancer) call(ctx context.Context) error {
	if b.calls.Add(1); b.fault != nil {
		return b.fault(ctx)
	}
	return nil
}

func (b *balancer) GetTask(ctx context.Context, req *pb.GetTaskRequest, _ ...grpc.CallOption) (*pb.GetTaskResponse, error) {
	i := slices.IndexFunc(b.tasks, func(t *pb.Task) bool { return t.TaskId == req.TaskId })
	if i < 0 {
		return nil, status.Error(codes.NotFound, "no such task")
	}
	return &pb.GetTaskResponse{Task: b.tasks[i]}, b.call(ctx)
}

func (b *balancer) ListTasks(ctx context.Context, req *pb.ListTasksRequest, _ ...grpc.CallOption) (*pb.ListTasksResponse, error) {
	resp := &pb.ListTasksResponse{}
	from, _ := strconv.Atoi(req.PageToken)
	for i, t := range b.tasks[from:] {
		if len(resp.Tasks) == int(req.PageSize) {
			resp.NextPageToken = strconv.Itoa(from + i)
			break
		}
		if t.ParentId != "" && t.ParentId == req.Filter.ParentId || slices.Contains(t.After.TaskIds, req.Filter.After) || t.Function == req.Filter.Function {
			t = proto.CloneOf(t)
			t.After.TaskIds, t.Attempts, t.Steps = t.After.TaskIds[:min(16, t.AfterCount)], nil, nil
			resp.Tasks = append(resp.Tasks, t)
		}
	}
	return resp, b.call(ctx)
}

func (b *balancer) outline(t *testing.T, focus *pb.Task, f Folding) *Outline {
	t.Helper()
	run, err := Read(t.Context(), b, focus, Options{Now: second(100).AsTime()})
	if err != nil || run.Incomplete {
		t.Fatal(run, err)
	}
	o, err := run.Outline(t.Context(), b, f)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// text returns rows with those below them in brackets.
func text(rows []*Row) string {
	var all []string
	for _, r := range rows {
		name, ok := map[Kind]string{TaskRow: r.Node.ID, TasksRow: fmt.Sprint(r.Fold, r.Counts), StepRow: r.Name, SleepRow: r.Name}[r.Kind]
		if !ok {
			name = fmt.Sprint(r.Kind, r.Number)
		}
		if len(r.Rows) > 0 {
			name += "(" + text(r.Rows) + ")"
		}
		all = append(all, name)
	}
	return strings.Join(all, " ")
}

func TestOutline_FromAnyTask_HasTheWholeRun(t *testing.T) {
	b := &balancer{}
	b.add("z", "f", Succeeded, "deleted")
	b.add("b", "f", Failed, "z").HasSaves = true
	b.add("child", "g", Cancelled).ParentId = "b"
	b.add("c", "f", Succeeded, "z")
	b.add("a", "f", Cancelled, "z", "b", "c")
	b.add("unrelated", "f", Failed)
	for _, focus := range b.tasks[:5] {
		if got, want := text(b.outline(t, focus, Folding{}).Rows), "deleted z b(child) c a"; got != want {
			t.Errorf("from %s: %s, want %s", focus.TaskId, got, want)
		}
	}
}

func TestOutline_IDsUsedAgainInACycle_HasEachTaskOnce(t *testing.T) {
	b := &balancer{}
	b.add("a", "f", Succeeded, "b")
	if got := text(b.outline(t, b.add("b", "f", Succeeded, "a"), Folding{}).Rows); got != "a b" {
		t.Error(got)
	}
}

func TestOutline_ManyChildren_AreFoldedAndTakeFewCalls(t *testing.T) {
	b := &balancer{}
	b.add("book", "scan", Running).HasSaves = true
	for i := range 2500 {
		b.add(fmt.Sprint("p", i), "ocr", map[bool]State{true: Failed, false: Succeeded}[i%500 == 7]).ParentId = "book"
	}
	got, want := text(b.outline(t, b.tasks[43], Folding{}).Rows), "book(ocr[{FAILED 5} {SUCCEEDED 2495}](p7 p507 p1007 p42))"
	if got != want || b.calls.Load() > maxFruitless+25 {
		t.Errorf("%s after %d calls, want %s", got, b.calls.Load(), want)
	}
	if n := len(b.outline(t, b.tasks[0], Folding{Unfold: "ocr"}).Rows[0].Rows[0].Rows); n != unfoldedRows {
		t.Errorf("%d unfolded rows", n)
	}
}

func TestOutline_ManySteps_KeepsTheLast(t *testing.T) {
	b := &balancer{}
	task := b.add("t", "f", Running)
	for i := range 100 {
		task.Steps = append(task.Steps, &pb.TaskStep{Name: fmt.Sprint(i), StartTime: second(i), EndTime: second(i + 1)})
	}
	rows := b.outline(t, task, Folding{}).Rows
	if got := text(rows); got != "t(steps90 90 91 92 93 94 95 96 97 98 99)" || rows[0].Rows[0].End.Unix() != 90 {
		t.Error(got, rows[0].Rows[0].Period)
	}
}

func TestOutline_TaskWithWaits_AccountsForAllItsTime(t *testing.T) {
	b := &balancer{}
	b.add("first", "f", Succeeded).FinishTime = second(2)
	task := b.add("t", "f", Scheduled, "first")
	task.RunAt, task.Attempts = second(3), []*pb.Attempt{
		{Attempt: 1, StartTime: second(6), EndTime: second(10), Failure: &pb.Failure{Reason: "BUSY"}},
		{Attempt: 2, StartTime: second(15), EndTime: second(21), Failure: &pb.Failure{Reason: "SUSPENDED"}},
	}
	task.Steps = []*pb.TaskStep{{Name: "nap", Kind: pb.StepKind_STEP_KIND_SLEEP, StartTime: second(20), EndTime: second(500)}}
	row, got := b.outline(t, task, Folding{}).Rows[1], ""
	for _, s := range slices.Concat(row.Spans, row.Rows[1].Spans) {
		got += fmt.Sprint(s.Phase, " ", s.Length(second(100).AsTime()).Seconds(), ", ")
	}
	if want := "dependencies 2, delay 1, queue 3, failed 4, backoff 5, ran 6, suspended 79, sleep 80, "; got != want || text(row.Rows) != "attempt1 nap" {
		t.Errorf("%s with the rows %s, want %s", got, text(row.Rows), want)
	}
}

func join(n int) *balancer {
	b, ids := &balancer{}, []string{}
	for i := range n {
		ids = append(ids, b.add(fmt.Sprint("p", i), "ocr", Succeeded).TaskId)
	}
	b.add("book", "merge", Running, ids...)
	return b
}

func TestRead_MoreTasksThanTheLimit_LeavesTheRestUnread(t *testing.T) {
	b := join(2000)
	run, err := Read(t.Context(), b, b.tasks[500], Options{MaxTasks: 300})
	if err != nil || !run.Incomplete || b.calls.Load() > 30 || len(run.Nodes) != 2001 || run.Nodes[2000].State != Unread {
		t.Errorf("%v after %d calls, %v", Counts(run.Nodes), b.calls.Load(), err)
	}
}

func TestRead_TimeRunsOut_LeavesTheRestUnread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		b := join(50)
		b.fault = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
		if run, err := Read(ctx, b, b.tasks[50], Options{}); err != nil || !run.Incomplete || Counts(run.Nodes)[1] != (Count{Unread, 50}) {
			t.Error(run, err)
		}
	})
}

func TestRead_StoreFails_ReturnsTheError(t *testing.T) {
	b, broken := join(3), errors.New("broken")
	b.fault = func(context.Context) error { return broken }
	if _, err := Read(t.Context(), b, b.tasks[3], Options{}); !errors.Is(err, broken) {
		t.Error(err)
	}
}

func TestRead_LargeJoin_TakesFewCallsUnlessThorough(t *testing.T) {
	b := join(500)
	b.add("unrelated", "ocr", Succeeded)
	b.add("rare", "mail", Queued, "p400")
	run, err := Read(t.Context(), b, b.tasks[500], Options{})
	if err != nil || fmt.Sprint(Counts(run.Nodes)) != "[{RUNNING 1} {SUCCEEDED 500}]" || run.Unsearched < 390 || b.calls.Load() > 135 {
		t.Errorf("%v with %d unsearched after %d calls, %v", Counts(run.Nodes), run.Unsearched, b.calls.Load(), err)
	}
	if run, err = Read(t.Context(), b, b.tasks[500], Options{Thorough: true}); err != nil || len(run.Nodes) != 502 || run.Unsearched > 0 {
		t.Errorf("thorough: %v with %d unsearched, %v", Counts(run.Nodes), run.Unsearched, err)
	}
}

func TestWouldRetry_FailureBeforeALaterChild_IsLeftOut(t *testing.T) {
	b := &balancer{}
	parent := b.add("t", "f", Failed)
	parent.HasSaves, parent.Attempts = true, []*pb.Attempt{{StartTime: second(0)}, {StartTime: second(10)}, {StartTime: second(20)}}
	for id, at := range map[string]int{"handled": 1, "early": 11, "late": 15} {
		c := b.add(id, "g", Failed)
		c.ParentId, c.EnqueueTime, c.FinishTime = "t", second(at), second(at+1)
	}
	run, err := Read(t.Context(), b, parent, Options{})
	if err == nil {
		_, err = run.Outline(t.Context(), b, Folding{})
	}
	if err != nil {
		t.Fatal(err)
	}
	if n, exact := run.WouldRetry(); n != 3 || !exact {
		t.Error(n, exact)
	}
}
