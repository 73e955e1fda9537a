package api_test

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

func question(id string, after ...string) *pb.EnqueueTask {
	return with(step(id, "f", after...), manual)
}

func manual(t *pb.EnqueueTask) { t.Manual = true }

// answer fails the test unless the answer is refused with this reason; "" stands for success.
func (h *house) answer(id, result, refusal string) {
	h.t.Helper()
	resp, err := h.tasks.AnswerTask(h.ctx, &pb.AnswerTaskRequest{TaskId: id, Result: []byte(result)})
	switch refusal {
	case "":
		if err != nil || string(resp.GetTask().GetResult()) != result {
			h.t.Fatalf("answer %s: %v, %v", id, resp, err)
		}
	case "TASK_NOT_FOUND":
		wants(h.t, err, refused{code: codes.NotFound, reason: refusal})
	case "MAY_NOT_ANSWER":
		wants(h.t, err, refused{code: codes.PermissionDenied, reason: refusal})
	default:
		wants(h.t, err, refused{code: codes.FailedPrecondition, reason: refusal})
	}
}

func TestAnswerTask_InAGraph_FirstAnswerWins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serveGraphs(t)
		ask := with(question("ask", "price"), piped)
		ask.OnFinish = &pb.Callback{Function: "f"}
		h.graph(step("price", "f"), ask, step("pay", "f", "ask"))
		h.answer("ask", "yes", "TASK_WAITING")
		h.answer("price", "yes", "TASK_NOT_MANUAL")
		h.answer("none", "yes", "TASK_NOT_FOUND")

		h.joiner("f").Work(describe)
		time.Sleep(time.Second)
		if got := h.node("ask"); got.State != pb.TaskState_TASK_STATE_SCHEDULED || got.RunAt != nil || string(got.Payload) != "price" {
			t.Errorf("the open question is %v", got)
		}
		page, err := h.tasks.ListTasks(h.ctx, &pb.ListTasksRequest{Filter: &pb.TaskFilter{Manual: true}, Previews: true})
		if err != nil || len(page.Tasks) != 1 || string(page.Tasks[0].PayloadPreview) != "price" {
			t.Errorf("the listing is %v, %v", page, err)
		}
		h.explained("pay", "It waits for an answer until", "reparto answer ask")
		h.answer("ask", "yes", "")
		h.answer("ask", "yes", "")
		h.answer("ask", "no", "TASK_FINISHED")
		h.succeeds("pay", "pay(yes)")
		callback := h.node("ask").CallbackTaskId
		h.succeeds(callback, callback+"(yes)")
	})
}

func TestAnswerTask_ExpiredOrRejected_RetryAsksAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serveGraphs(t)
		h.joiner("f").Work(describe)
		ask := question("ask")
		ask.Delay, ask.TimeToLive = durationpb.New(time.Second), durationpb.New(time.Second)
		h.graph(ask, step("pay", "f", "ask"))
		h.answer("ask", "yes", "TASK_WAITING")
		h.endsBecauseOf("pay", "ask", "TASK_EXPIRED")
		h.explained("ask", "while it waited for an answer")
		h.answer("ask", "yes", "TASK_FINISHED")

		if err := h.retryNode("pay"); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if _, err := h.tasks.AnswerTask(h.ctx, &pb.AnswerTaskRequest{TaskId: "ask", Failure: &pb.Failure{Reason: "REJECTED"}}); err != nil {
				t.Fatal(err)
			}
		}
		h.endsBecauseOf("pay", "ask", "REJECTED")
		if err := h.retryNode("pay"); err != nil {
			t.Fatal(err)
		}
		h.answer("ask", "yes", "")
		h.succeeds("pay", "pay(yes)")
		if got := h.node("ask").Attempts; len(got) != 2 || got[0].GetFailure().GetReason() != "REJECTED" {
			t.Errorf("the attempts are %v, want both answers", got)
		}
	})
}

func TestAnswerTask_InvalidRequest_LeavesTheTaskOpen(t *testing.T) {
	h := serveGraphs(t)
	h.graph(question("ask"))
	for want, req := range map[refused]*pb.AnswerTaskRequest{
		{codes.InvalidArgument, "PAYLOAD_TOO_LARGE", "result", false}: {Result: make([]byte, 4097)},
		{codes.InvalidArgument, "BODY", "result", false}:              {Result: []byte("a"), OptionalText: &pb.AnswerTaskRequest_Text{Text: "b"}},
		{codes.InvalidArgument, "BODY", "failure", false}:             {Result: []byte("a"), Failure: &pb.Failure{Reason: "NO"}},
		{codes.InvalidArgument, "BODY", "failure.reason", false}:      {Failure: &pb.Failure{}},
		{codes.InvalidArgument, "BODY", "failure.retry", false}:       {Failure: &pb.Failure{Reason: "NO", Retry: true}},
	} {
		req.TaskId = "ask"
		_, err := h.tasks.AnswerTask(h.ctx, req)
		wants(t, err, want)
	}
	if got := h.tryGraph(step("ask", "f"))[0]; got.GetError().GetReason() != "TASK_ID_CONFLICT" {
		t.Errorf("a repeat that is not manual gives %v", got)
	}
	h.answer("ask", "", "")
}

func TestAnswerTask_WithLimits(t *testing.T) {
	replaces := func(h *house) {
		h.graph(question("old"), step("work", "f"), question("a"))
		h.graph(question("b"))
		h.ends("old", pb.TaskState_TASK_STATE_CANCELLED, "SUPERSEDED")
		h.answer("a", "yes", "TASK_FINISHED")
		h.joiner("f").Work(describe)
		h.succeeds("work", "work")
		time.Sleep(time.Second)
		h.answer("b", "yes", "")
	}
	for name, c := range map[string]struct {
		limits *pb.FunctionLimits
		check  func(*house)
	}{
		"keep-latest": {&pb.FunctionLimits{OnLimit: pb.OnLimit_ON_LIMIT_KEEP_LATEST, KeyMaxRunning: 1}, replaces},
		"debounce":    {&pb.FunctionLimits{KeyDebounce: durationpb.New(time.Second)}, replaces},
		"strict order": {&pb.FunctionLimits{KeyOrder: pb.KeyOrder_KEY_ORDER_STRICT}, func(h *house) {
			h.joiner("f").Work(describe)
			h.graph(question("a"), question("b"), step("c", "f"))
			h.answer("b", "yes", "TASK_WAITING")
			h.answer("a", "yes", "")
			if x := h.explained("c"); x.BehindTaskId != "b" {
				h.t.Errorf("c: %v, want it behind b", x)
			}
			h.answer("b", "yes", "")
			h.succeeds("c", "c")
		}},
		"max-running": {&pb.FunctionLimits{MaxRunning: 1, OnLimit: pb.OnLimit_ON_LIMIT_REFUSE}, func(h *house) {
			h.graph(question("a"), step("work", "f"), question("b"))
			h.answer("b", "yes", "")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { c.check(serveLimited(t, memory.New(), c.limits)) })
		})
	}
}

func TestAnswerRight_CoversOnlyManualTasksOfItsFunctions(t *testing.T) {
	d, token := endUsers(t)
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{Directory: d})
	anonymous := h.ctx
	as := func(subject string) *house { h.ctx = token(anonymous, subject); return h }
	as("shop").graph(with(question("a"), func(t *pb.EnqueueTask) { t.Payload = []byte("40 EUR") }), step("b", "f"), with(step("c", "g"), manual))
	as("user1").graph(with(step("d", "ask"), manual), step("e", "ask"))

	for _, c := range []struct {
		who, want string
		filter    *pb.TaskFilter
	}{
		{"approver", "a", nil}, {"approver", "", &pb.TaskFilter{Function: "g"}}, {"user2", "", &pb.TaskFilter{Manual: true}},
		{"shop", "cba", nil}, {"shop", "dca", &pb.TaskFilter{Manual: true}}, {"shop", "d", &pb.TaskFilter{Function: "ask"}},
	} {
		if got := as(c.who).listed(&pb.ListTasksRequest{Filter: c.filter}); got != c.want {
			t.Errorf("%s lists %q with %v, want %q", c.who, got, c.filter, c.want)
		}
	}
	as("shop").answer("a", "yes", "MAY_NOT_ANSWER")
	_, err := h.tasks.CancelTask(h.ctx, &pb.CancelTaskRequest{TaskId: "d"})
	wants(t, err, refused{code: codes.PermissionDenied, reason: "MAY_NOT_ADMINISTER"})
	as("user2").answer("d", "yes", "TASK_NOT_FOUND")
	as("user1").answer("d", "yes", "")
	h.explained("d", "by the answer of app/user1")

	as("approver").answer("b", "yes", "TASK_NOT_FOUND")
	h.answer("c", "yes", "TASK_NOT_FOUND")
	h.answer("a", "yes", "")
	if got := h.node("a"); string(got.Payload) != "40 EUR" || got.Attempts[0].AnsweredBy != "approver" {
		t.Errorf("the approver reads %v", got)
	}
}
