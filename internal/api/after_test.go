package api_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/balance"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/apitest"
)

func serveGraphs(t *testing.T) *house {
	return serve(t, dispatch.Options{Store: memory.New(), MaxPayload: 4096}, api.Options{})
}

// step returns a task that waits for the given ones.
func step(id, function string, after ...string) *pb.EnqueueTask {
	t := &pb.EnqueueTask{TaskId: id, Function: function}
	if len(after) > 0 {
		t.After = &pb.After{TaskIds: after}
	}
	return t
}

func with(t *pb.EnqueueTask, change func(*pb.EnqueueTask)) *pb.EnqueueTask {
	change(t)
	return t
}

func always(t *pb.EnqueueTask)  { t.After.Always = true }
func piped(t *pb.EnqueueTask)   { t.After.Pipe = true }
func omitted(t *pb.EnqueueTask) { t.After.OmitResults = true }

// tryGraph enqueues tasks in one request.
func (h *house) tryGraph(tasks ...*pb.EnqueueTask) []*pb.Enqueued {
	h.t.Helper()
	resp, err := h.tasks.Enqueue(h.ctx, &pb.EnqueueRequest{Tasks: tasks})
	if err != nil {
		h.t.Fatal(err)
	}
	return resp.Results
}

// graph is tryGraph for tasks that must be accepted.
func (h *house) graph(tasks ...*pb.EnqueueTask) []*pb.Enqueued {
	h.t.Helper()
	results := h.tryGraph(tasks...)
	for _, r := range results {
		if r.Error != nil {
			h.t.Fatalf("%s: %v", r.TaskId, r.Error)
		}
	}
	return results
}

func (h *house) node(id string) *pb.Task {
	h.t.Helper()
	resp, err := h.tasks.GetTask(h.ctx, &pb.GetTaskRequest{TaskId: id})
	if err != nil {
		h.t.Fatal(err)
	}
	return resp.Task
}

// ends waits for the outcome of a task, which must have this state and reason.
func (h *house) ends(id string, state pb.TaskState, reason string) *pb.Task {
	h.t.Helper()
	resp, err := h.tasks.WaitTask(h.ctx, &pb.WaitTaskRequest{TaskId: id})
	if t := resp.GetTask(); err != nil || t.State != state || t.GetFailure().GetReason() != reason {
		h.t.Fatalf("%s: %v, %v; want %v %s", id, t, err, state, reason)
	}
	return resp.Task
}

func (h *house) succeeds(id, result string) {
	h.t.Helper()
	if got := h.ends(id, pb.TaskState_TASK_STATE_SUCCEEDED, "").Result; string(got) != result {
		h.t.Errorf("%s has the result %q, want %q", id, got, result)
	}
}

// endsBecauseOf waits until a failure that began at cause has cancelled a task.
func (h *house) endsBecauseOf(id, cause, reason string) *pb.Task {
	h.t.Helper()
	t := h.ends(id, pb.TaskState_TASK_STATE_CANCELLED, "DEPENDENCY_FAILED")
	if t.Cause.GetTaskId() != cause || t.Cause.GetFailure().GetReason() != reason || !strings.Contains(t.Failure.Message, cause) || len(t.Attempts) > 0 {
		h.t.Errorf("%s: %v; want the cause %s %s, and no attempt", id, t, cause, reason)
	}
	return t
}

func (h *house) explained(id string, parts ...string) *pb.ExplainTaskResponse {
	h.t.Helper()
	x, err := h.tasks.ExplainTask(h.ctx, &pb.ExplainTaskRequest{TaskId: id})
	for _, part := range parts {
		if !strings.Contains(x.GetExplanation(), part) {
			h.t.Errorf("%s: %q, %v; want %q in it", id, x.GetExplanation(), err, part)
		}
	}
	return x
}

// joiner registers a worker that takes inputs.
func (h *house) joiner(functions ...string) *apitest.Worker {
	h.t.Helper()
	return h.register(&pb.Register{Slots: 100, Functions: functions, Notes: true})
}

// describe answers with the task's ID, its payload and its inputs. A task whose ID begins with
// "bad" fails its first attempt.
func describe(a *pb.AssignTask) *pb.TaskResult {
	if strings.HasPrefix(a.TaskId, "bad") && a.Attempt == 1 {
		return &pb.TaskResult{Failure: &pb.Failure{Reason: "BAD", Message: "no good"}}
	}
	var inputs []string
	for _, in := range a.Inputs {
		inputs = append(inputs, string(in.Result)+in.GetFailure().GetReason())
	}
	if len(inputs)+len(a.Payload) == 0 {
		return &pb.TaskResult{Result: []byte(a.TaskId)}
	}
	return &pb.TaskResult{Result: fmt.Appendf(nil, "%s(%s%s)", a.TaskId, a.Payload, strings.Join(inputs, ","))}
}

func numbered(prefix string, n int) (ids []string) {
	for i := range n {
		ids = append(ids, fmt.Sprint(prefix, i))
	}
	return ids
}

func TestAfter_Join_WaitsAndGetsTheInputsInTheirOrder(t *testing.T) {
	h := serveGraphs(t)
	results := h.graph(step("a", "page"), step("b", "page"), step("book", "merge", "b", "a"))
	if r := results[2]; r.State != pb.TaskState_TASK_STATE_SCHEDULED || r.RunAt != nil {
		t.Errorf("enqueued: %v", r)
	}
	merger, pages := h.joiner("merge"), h.worker("pages", 1, "page")
	pages.Answer(pages.Task(), "A")
	second := pages.Task()
	testkit.Eventually(t, "the first outcome is copied", func() bool { return h.node("book").Waiting.GetOpen() == 1 })
	book := h.node("book")
	if !slices.Equal(book.Waiting.TaskIds, []string{"b"}) || !slices.Equal(book.After.TaskIds, []string{"b", "a"}) || book.AfterCount != 2 || book.RunAt != nil {
		t.Errorf("while it waits: %v", book)
	}
	if x := h.explained("book", "It waits for 1 of its 2 dependencies: b.", "About task b: It runs at worker pages"); x.Waiting.GetOpen() != 1 || x.RunAt != nil {
		t.Errorf("explanation: %v", x)
	}
	pages.Answer(second, "B")
	a, succeeded := merger.Task(), pb.TaskState_TASK_STATE_SUCCEEDED
	want := &pb.AssignTask{Inputs: []*pb.Input{{TaskId: "b", State: succeeded, Result: []byte("B")}, {TaskId: "a", State: succeeded, Result: []byte("A")}}}
	if !proto.Equal(&pb.AssignTask{Inputs: a.Inputs}, want) {
		t.Errorf("inputs: %v", a.Inputs)
	}
	merger.Fail(a, &pb.Failure{Retry: true, RetryAfterMs: 1})
	if a = merger.Task(); !proto.Equal(&pb.AssignTask{Inputs: a.Inputs}, want) {
		t.Errorf("inputs of the second attempt: %v", a.Inputs)
	}
}

func TestAfter_BadInput_IsRefusedWithItsCause(t *testing.T) {
	h := serveGraphs(t)
	h.graph(step("a", "f"), step("b", "f"))
	submitting(h, &pb.SubmitRequest{TaskId: "submitted", Function: "f"})
	for _, c := range []struct {
		task         *pb.EnqueueTask
		reason, says string
	}{
		{step("x", "f", "a", "unknown"), "DEPENDENCY_NOT_FOUND", "unknown does not exist"},
		{step("x", "f", "submitted"), "DEPENDENCY_NOT_FOUND", "submitted"},
		{step("x", "f", "a", "x"), "AFTER", "the task itself"},
		{step("x", "f", "a", "b", "a"), "AFTER", `"a" twice`},
		{step("x", "f", "a", ""), "AFTER", "entry 2"},
		{step("x", "f", "a b"), "AFTER", "entry 1"},
		{step("x", "f", numbered("t", 10_001)...), "AFTER", "10001 tasks"},
		{&pb.EnqueueTask{Function: "f", After: &pb.After{Always: true}}, "AFTER", "0 tasks"},
		{with(step("x", "f", "a", "b"), piped), "AFTER", "result of one"},
		{with(with(step("x", "f", "a"), piped), always), "AFTER", "always"},
		{with(with(step("x", "f", "a"), piped), omitted), "AFTER", "omit_results"},
		{with(with(step("x", "f", "a"), piped), func(t *pb.EnqueueTask) { t.Payload = []byte("p") }), "AFTER", "has a payload"},
	} {
		if e := h.tryGraph(c.task)[0].Error; e.GetReason() != c.reason || !strings.Contains(e.Message, c.says) || e.RetryAfterMs != 0 {
			t.Errorf("got %v, want %s with %q", e, c.reason, c.says)
		}
	}
	_, err := h.tasks.RunTask(h.ctx, &pb.RunTaskRequest{Task: step("x", "f", "unknown")})
	if got := wants(t, err, refused{code: codes.FailedPrecondition, reason: "DEPENDENCY_NOT_FOUND"}); got["dependency"] != "unknown" {
		t.Errorf("metadata: %v", got)
	}
	_, err = pb.NewScheduleServiceClient(h.conn).PutSchedule(h.ctx, &pb.PutScheduleRequest{Schedule: &pb.Schedule{ScheduleId: "s", Cron: []string{"* * * * *"}, Task: step("", "f", "a")}})
	wants(t, err, refused{code: codes.InvalidArgument, reason: "AFTER", field: "after"})
}

func TestAfter_DependencyIsRefused_SoAreItsDependents(t *testing.T) {
	h := serveGraphs(t)
	h.graph(step("taken", "other"), step("invalid", "f"))
	results := h.tryGraph(
		step("ring-1", "f", "ring-2"), step("ring-2", "f", "ring-1"),
		step("taken", "f"), step("b", "f", "taken"), step("c", "f", "b"),
		step("invalid", "no function"), step("d", "f", "invalid"), step("e", "f", "d"),
		step("free", "f"), step("g", "f", "free"))
	var got []string
	for _, r := range results {
		got = append(got, strings.TrimSpace(fmt.Sprint(r.Error.GetReason(), " ", r.Error.GetMetadata()["dependency"], " ", r.Error.GetMetadata()["dependency_reason"])))
	}
	const not = "DEPENDENCY_NOT_FOUND "
	if want := []string{
		not + "ring-2", not + "ring-2",
		"TASK_ID_CONFLICT", not + "taken TASK_ID_CONFLICT", not + "taken TASK_ID_CONFLICT",
		"FUNCTION", not + "invalid FUNCTION", not + "invalid FUNCTION", "", "",
	}; !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

// Celery's chords poll for ever if their creation was interrupted.
func TestAfter_CreationIsInterrupted_RepeatCompletesTheGraph(t *testing.T) {
	h := serve(t, dispatch.Options{Store: memory.New(), Balance: balance.Options{MaxDurableTasks: 2}}, api.Options{})
	graph := []*pb.EnqueueTask{step("a", "f"), step("b", "f"), step("c", "f"), step("join", "f", "a", "b", "c")}
	if e := h.tryGraph(graph...)[3].Error; e.GetMetadata()["dependency_reason"] != "QUEUE_FULL" || e.RetryAfterMs == 0 || codes.Code(e.Code) != codes.ResourceExhausted {
		t.Fatalf("the join: %v; want an error that is worth another try", e)
	}
	h.joiner("f").Work(describe)
	h.succeeds("a", "a")
	h.succeeds("b", "b")
	if r := h.graph(graph...); !r[0].Existed || r[3].Existed {
		t.Errorf("the repeat: %v", r)
	}
	h.succeeds("join", "join(a,b,c)")
}

func TestAfter_Repeat_JoinsOnlyWithTheSameDependencies(t *testing.T) {
	h := serveGraphs(t)
	h.graph(step("a", "f"), step("b", "f"), step("x", "later", "a", "b"))
	h.joiner("f").Work(describe)
	testkit.Eventually(t, "x is queued", func() bool { return h.node("x").State == pb.TaskState_TASK_STATE_QUEUED })
	for _, other := range []*pb.EnqueueTask{step("x", "later"), step("x", "later", "a"), step("x", "later", "b", "a"), with(step("x", "later", "a", "b"), always)} {
		if r := h.tryGraph(other)[0]; r.Error.GetReason() != "TASK_ID_CONFLICT" {
			t.Errorf("%v: %v", other.After, r)
		}
	}
	h.deleteAll("f", 2)
	if r := h.graph(step("x", "later", "a", "b"))[0]; !r.Existed {
		t.Errorf("after its dependencies were deleted: %v", r)
	}
}

func (h *house) deleteAll(function string, want int64) {
	h.t.Helper()
	if resp, err := h.tasks.DeleteTasks(h.ctx, &pb.DeleteTasksRequest{Filter: &pb.TaskFilter{Function: function}}); err != nil || resp.Changed != want {
		h.t.Fatalf("delete: %v, %v; want %d", resp, err, want)
	}
}

func TestEnqueueStream_GraphInSeveralRequests_KeepsTheirOrder(t *testing.T) {
	h := serveGraphs(t)
	stream, err := h.tasks.EnqueueStream(h.ctx)
	if err != nil {
		t.Fatal(err)
	}
	ids := numbered("t", 50)
	for i, id := range ids {
		if err := stream.Send(&pb.EnqueueStreamRequest{Tasks: []*pb.EnqueueTask{step(id, "f", ids[max(i-1, 0):i]...)}}); err != nil {
			t.Fatal(err)
		}
	}
	for range len(ids) + 1 {
		if resp, err := stream.Recv(); err != nil || len(resp.Results) > 0 && resp.Results[0].Error != nil {
			t.Fatal(resp, err)
		}
	}
	h.joiner("f").Work(describe)
	if got := h.ends("t49", pb.TaskState_TASK_STATE_SUCCEEDED, "").Result; !strings.Contains(string(got), "t2(t1(t0))") {
		t.Errorf("result: %s", got)
	}
}

// Celery's chords poll for ever after a nested failure, and BullMQ's parents wait after that of a child.
func TestAfter_NestedFailure_CancelsAllBelowAtOnceAndNamesTheCause(t *testing.T) {
	h := serveGraphs(t)
	last := step("last", "f", "outer")
	last.OnFinish = &pb.Callback{Function: "notify"}
	h.graph(step("slow", "nobody"), step("bad", "f"), step("inner", "f", "slow", "bad"), step("outer", "f", "inner", "slow"), last, with(step("cleanup", "f", "bad", "outer"), always))
	notified := h.worker("notified", 1, "notify")
	h.joiner("f").Work(describe)
	for _, id := range []string{"inner", "outer", "last"} {
		if c := h.endsBecauseOf(id, "bad", "BAD").Cause; c.State != pb.TaskState_TASK_STATE_FAILED || c.Failure.Message != "no good" {
			t.Errorf("cause of %s: %v", id, c)
		}
	}
	h.succeeds("cleanup", "cleanup(BAD,DEPENDENCY_FAILED)")
	m := notified.Task().Metadata
	if got := fmt.Sprint(m["finished-reason"], " ", m["finished-cause-task-id"], " ", m["finished-cause-state"], " ", m["finished-cause-reason"]); got != "DEPENDENCY_FAILED bad FAILED BAD" {
		t.Errorf("the callback has %v", m)
	}
	if x := h.explained("last", "task bad is FAILED: BAD: no good"); x.Cause.GetTaskId() != "bad" {
		t.Errorf("explanation: %v", x)
	}
	h.graph(step("late", "f", "outer"))
	h.endsBecauseOf("late", "bad", "BAD")
	if state := h.node("slow").State; state != pb.TaskState_TASK_STATE_QUEUED {
		t.Errorf("the other dependency is %v", state)
	}
}

// In BullMQ, parents can't share a child.
func TestAfter_TasksShareADependency_EachGetsItsResult(t *testing.T) {
	h := serveGraphs(t)
	h.graph(step("a", "f"), step("left", "f", "a"), with(step("right", "f", "a"), omitted), step("end", "f", "left", "right", "a"))
	h.joiner("f").Work(describe)
	h.succeeds("end", "end(left(a),right(),a)")
	h.graph(step("late", "f", "a"), with(step("late-omitted", "f", "a"), omitted))
	h.succeeds("late", "late(a)")
	h.succeeds("late-omitted", "late-omitted()")
}

// Celery's counter has expired before the last result.
func TestAfter_DependencyIsDeletedBeforeTheOthersEnd_ItsResultIsKept(t *testing.T) {
	h := serveGraphs(t)
	h.graph(step("early", "first"), step("slow", "second"), step("join", "f", "early", "slow"))
	h.joiner("first").Work(describe)
	h.succeeds("early", "early")
	h.deleteAll("first", 1)
	h.joiner("second", "f").Work(describe)
	h.succeeds("join", "join(early,slow)")
}

// Sidekiq's batches have called back too early, and twice.
func TestAfter_DependencyIsRetriedAndAnsweredTwice_JoinRunsOnceAndLast(t *testing.T) {
	h := serveGraphs(t)
	h.graph(step("a", "f"), step("b", "f"), step("join", "f", "a", "b"))
	w := h.register(&pb.Register{Slots: 1, Functions: []string{"f"}, Notes: true})
	a := w.Task()
	w.Answer(a, "A")
	w.Answer(a, "again")
	w.Fail(w.Task(), &pb.Failure{Retry: true, RetryAfterMs: 1})
	b := w.Task()
	if b.TaskId != "b" || b.Attempt != 2 {
		t.Fatalf("got %v before the second attempt of b", b)
	}
	w.Answer(b, "B")
	w.Answer(b, "again")
	w.Work(describe)
	h.succeeds("join", "join(A,B)")
	if n := len(h.node("join").Attempts); n != 1 {
		t.Errorf("the join has %d attempts", n)
	}
}

func TestAfter_WorkerTakesNoInputs_RunsOnlyPipesAndTasksWithoutResults(t *testing.T) {
	h := serveGraphs(t)
	h.graph(step("a", "f"), step("join", "f", "a"), with(step("pipe", "f", "a"), piped), with(step("then", "f", "pipe"), omitted))
	h.worker("old", 1, "f").Work(describe)
	h.succeeds("pipe", "pipe(a)")
	h.succeeds("then", "then")
	if x := h.explained("join", "can't take the task's inputs: 1"); x.State != pb.TaskState_TASK_STATE_QUEUED || x.Workers != 0 || x.WorkersWithoutInputs != 1 {
		t.Errorf("explanation: %v", x)
	}
	h.joiner("f").Work(describe)
	h.succeeds("join", "join(a)")
}

func TestAfter_InputsAreTooLarge_TaskFailsWithTheReason(t *testing.T) {
	h := serveGraphs(t)
	large := func(t *pb.EnqueueTask) { t.Payload = make([]byte, 2100) }
	h.graph(with(step("a", "f"), large), with(step("b", "f"), large),
		step("both", "f", "a", "b"), with(step("payload", "f", "a"), large), step("next", "f", "both"), with(step("none", "f", "a", "b"), omitted))
	h.joiner("f").Work(apitest.Echo)
	for _, id := range []string{"both", "payload"} {
		if f := h.ends(id, pb.TaskState_TASK_STATE_FAILED, "NOTES_TOO_LARGE").Failure; !strings.Contains(f.Message, "at most 4096") {
			t.Errorf("%s: %v", id, f)
		}
	}
	h.endsBecauseOf("next", "both", "NOTES_TOO_LARGE")
	h.succeeds("none", "")
}

func TestAfter_CancelAndExpiry_EndDependentsAndLeaveDependencies(t *testing.T) {
	h := serveGraphs(t)
	short := func(t *pb.EnqueueTask) { t.TimeToLive = durationpb.New(20 * time.Millisecond) }
	h.graph(step("a", "f"), with(step("expires", "f", "a"), short), step("x", "f", "expires"), step("cancelled", "f", "a"), step("y", "f", "cancelled"))
	if _, err := h.tasks.CancelTask(h.ctx, &pb.CancelTaskRequest{TaskId: "cancelled"}); err != nil {
		t.Fatal(err)
	}
	if f := h.ends("expires", pb.TaskState_TASK_STATE_EXPIRED, "TASK_EXPIRED").Failure; !strings.Contains(f.Message, "waited for its dependencies") {
		t.Errorf("failure: %v", f)
	}
	h.endsBecauseOf("x", "expires", "TASK_EXPIRED")
	h.endsBecauseOf("y", "cancelled", "TASK_CANCELLED")
	if state := h.node("a").State; state != pb.TaskState_TASK_STATE_QUEUED {
		t.Errorf("the dependency is %v", state)
	}
}

func TestAfter_Delay_RunsBesideTheWait(t *testing.T) {
	h := serveGraphs(t)
	runAt := h.graph(step("a", "f"), with(step("b", "f", "a"), func(t *pb.EnqueueTask) { t.Delay = durationpb.New(time.Hour) }))[1].RunAt
	h.joiner("f").Work(describe)
	testkit.Eventually(t, "b has its input", func() bool { return h.node("b").Waiting == nil })
	if b := h.node("b"); b.State != pb.TaskState_TASK_STATE_SCHEDULED || runAt == nil || !proto.Equal(b.RunAt, runAt) {
		t.Errorf("got %v; want it scheduled for %v", b, runAt)
	}
}

func TestListTasks_TasksWithDependencies_AreBoundedAndCanBeSelected(t *testing.T) {
	h := serveGraphs(t)
	ids := numbered("t", 150)
	var graph []*pb.EnqueueTask
	for _, id := range ids {
		graph = append(graph, step(id, "f"))
	}
	delayed := with(step("delayed", "f"), func(t *pb.EnqueueTask) { t.Delay = durationpb.New(time.Hour) })
	h.graph(append(graph, delayed, step("join", "f", ids...), step("last", "f", "join"))...)
	resp, err := h.tasks.ListTasks(h.ctx, &pb.ListTasksRequest{Filter: &pb.TaskFilter{Waiting: true}})
	if err != nil || len(resp.Tasks) != 2 {
		t.Fatal(resp, err)
	}
	join := resp.Tasks[slices.IndexFunc(resp.Tasks, func(t *pb.Task) bool { return t.TaskId == "join" })]
	if !slices.Equal(join.After.TaskIds, ids[:16]) || join.AfterCount != 150 || join.Waiting.Open != 150 {
		t.Errorf("listed: %v", join)
	}
	if join = h.node("join"); !slices.Equal(join.After.TaskIds, ids) || !slices.Equal(join.Waiting.TaskIds, ids[:100]) {
		t.Errorf("whole: %v", join)
	}
	h.explained("join", "150 of its 150 dependencies: t0, t1, t2, t3, t4 and 145 more.")
	h.explained("last", "It waits for its dependency join.", "Task join waits for t0.", "About task t0: It waits for a worker")
	if _, err := h.tasks.CancelTask(h.ctx, &pb.CancelTaskRequest{TaskId: "join"}); err != nil {
		t.Fatal(err)
	}
	if join = h.node("join"); !slices.Equal(join.After.TaskIds, ids) || join.Waiting != nil {
		t.Errorf("after its end: %v", join)
	}
}
