package grpcport

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/apitest"
	"reparto/internal/wire/feature"
)

func TestRegister_Ack_HasLimits(t *testing.T) {
	h := serve(t, dispatch.Options{Heartbeat: 1500 * time.Millisecond, MaxPayload: 100}, api.Options{MaxMessage: 5000})
	got := h.worker("w1", 1, "sum").Ack
	want := &pb.Ack{WorkerId: "w1", SessionId: got.SessionId, HeartbeatIntervalMs: 1500, ServerId: h.d.ID(),
		Limits: &pb.WorkerLimits{MaxPayloadBytes: 100, MaxMessageBytes: 5000, MaxFrameTasks: 256}, AcknowledgesResults: true, Journals: true, Features: feature.Announced(feature.Number), ReconnectWindowMs: 1000, ClaimWindowMs: 20_000}
	if !proto.Equal(got, want) || got.SessionId == "" {
		t.Errorf("ack %v, want %v", got, want)
	}
	if got := h.worker("", 1, "sum").Ack; len(got.WorkerId) != 36 {
		t.Errorf("a nameless worker was called %q, want a UUID", got.WorkerId)
	}
}

func TestWork_FirstFrameWithoutRegister_EndsStream(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	reg := func() *pb.Register { return &pb.Register{WorkerId: "w1", Slots: 1, Functions: []string{"f"}} }
	many := make([]string, task.MaxWorkerFuncs+1)
	for i := range many {
		many[i] = fmt.Sprint("f", i)
	}
	register := refused{codes.InvalidArgument, "REGISTER", "register", false}
	for what, c := range map[string]struct {
		frame *pb.WorkRequest
		want  refused
	}{
		"empty":              {&pb.WorkRequest{}, register},
		"heartbeat":          {&pb.WorkRequest{Heartbeat: &pb.Heartbeat{}}, register},
		"with results":       {&pb.WorkRequest{Register: reg(), TaskResults: []*pb.TaskResult{{}}}, register},
		"with progress":      {&pb.WorkRequest{Register: reg(), Progress: []*pb.Progress{{}}}, register},
		"with heartbeat":     {&pb.WorkRequest{Register: reg(), Heartbeat: &pb.Heartbeat{}}, register},
		"with drain":         {&pb.WorkRequest{Register: reg(), Drain: &pb.Drain{}}, register},
		"no function":        {&pb.WorkRequest{Register: &pb.Register{Slots: 1}}, refused{codes.InvalidArgument, "FUNCTIONS", "functions", false}},
		"bad function":       {&pb.WorkRequest{Register: &pb.Register{Slots: 1, Functions: []string{"a b"}}}, refused{codes.InvalidArgument, "FUNCTIONS", "functions", false}},
		"reserved function":  {&pb.WorkRequest{Register: &pb.Register{Slots: 1, Functions: []string{"a", "_other"}}}, refused{codes.InvalidArgument, "FUNCTIONS", "functions", false}},
		"function twice":     {&pb.WorkRequest{Register: &pb.Register{Slots: 1, Functions: []string{"a", "a"}}}, refused{codes.InvalidArgument, "FUNCTIONS", "functions", false}},
		"too many functions": {&pb.WorkRequest{Register: &pb.Register{Slots: 1, Functions: many}}, refused{codes.InvalidArgument, "FUNCTIONS", "functions", false}},
		"no slot":            {&pb.WorkRequest{Register: &pb.Register{Functions: []string{"f"}}}, refused{codes.InvalidArgument, "SLOTS", "slots", false}},
		"negative slots":     {&pb.WorkRequest{Register: &pb.Register{Functions: []string{"f"}, Slots: -1}}, refused{codes.InvalidArgument, "SLOTS", "slots", false}},
		"negative payload":   {&pb.WorkRequest{Register: &pb.Register{Functions: []string{"f"}, Slots: 1, MaxPayloadBytes: -1 << 63}}, refused{codes.InvalidArgument, "MAX_PAYLOAD_BYTES", "max_payload_bytes", false}},
		"too many slots":     {&pb.WorkRequest{Register: &pb.Register{Functions: []string{"f"}, Slots: 65537}}, refused{codes.InvalidArgument, "SLOTS", "slots", false}},
		"bad worker id":      {&pb.WorkRequest{Register: &pb.Register{WorkerId: "a b", Functions: []string{"f"}, Slots: 1}}, refused{codes.InvalidArgument, "WORKER_ID", "worker_id", false}},
		"bad labels":         {&pb.WorkRequest{Register: &pb.Register{Labels: map[string]string{"": ""}, Functions: []string{"f"}, Slots: 1}}, refused{codes.InvalidArgument, "LABELS", "labels", false}},
		"runs more":          {&pb.WorkRequest{Register: &pb.Register{Running: make([]*pb.RunningTask, 2), Functions: []string{"f"}, Slots: 1}}, refused{codes.InvalidArgument, "RUNNING", "running", false}},
	} {
		t.Run(what, func(t *testing.T) {
			w := h.openWork()
			w.Send(c.frame)
			wants(t, w.End(), c.want)
		})
	}
	w := h.openWork()
	w.Stream.CloseSend()
	wants(t, w.End(), register)
	if n := h.d.Info().Sessions; n != 0 {
		t.Errorf("%d sessions, want none", n)
	}
	h.worker("most", task.MaxSlots, many[:task.MaxWorkerFuncs]...)
}

func TestRegister_Limits_AreChecked(t *testing.T) {
	h := servePort(t, dispatch.Options{}, api.Options{}, Options{RegisterLimit: 20 * time.Millisecond})
	err := h.openWork().End()
	wants(t, err, refused{codes.DeadlineExceeded, "REGISTER_LIMIT", "", false})
	if !strings.Contains(err.Error(), "20ms") {
		t.Errorf("%v, want the limit named", err)
	}
}

func TestWork_SecondRegister_EndsStream(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	w := h.worker("w1", 1, "f")
	w.Send(&pb.WorkRequest{Register: &pb.Register{WorkerId: "w1", Slots: 1, Functions: []string{"f"}}})
	wants(t, w.End(), refused{codes.InvalidArgument, "REGISTER", "register", false})
	testkit.Eventually(h.t, "the session is gone", func() bool { return h.d.Info().Sessions == 0 })
}

func TestWork_LargestFrameOfResults_IsAccepted(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	w := h.worker("w1", 512, "f")
	c := h.client()
	for i := range uint64(2) {
		var frame []*pb.StreamTask
		for j := range uint64(256) {
			frame = append(frame, streamTask(i*256+j, "f", ""))
		}
		c.submit(frame...)
	}
	var got []*pb.TaskResult
	for len(got) < 512 {
		f := w.Recv()
		if len(f.AssignTasks) > 256 {
			t.Fatalf("a frame of %d assignments", len(f.AssignTasks))
		}
		for _, a := range f.AssignTasks {
			got = append(got, &pb.TaskResult{TaskId: a.TaskId, Attempt: a.Attempt, Token: a.Token, Result: []byte("r")})
		}
	}
	w.Send(&pb.WorkRequest{TaskResults: got[:256]})
	for range 256 {
		for len(c.got) == 0 {
			f, err := c.stream.Recv()
			if err != nil {
				t.Fatal(err)
			}
			c.got = f.Outcomes
		}
		c.got = c.got[1:]
	}
	w.Send(&pb.WorkRequest{TaskResults: append(got[256:], &pb.TaskResult{})})
	err := w.End()
	wants(t, err, refused{codes.InvalidArgument, "TASK_RESULTS", "task_results", false})
	if !strings.Contains(err.Error(), "257") {
		t.Errorf("%v, want the number named", err)
	}
}

func TestWork_UnknownResult_IsIgnored(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	w := h.worker("w1", 1, "f")
	got := submitting(h, &pb.SubmitRequest{Function: "f"})
	a := w.Task()
	w.Send(&pb.WorkRequest{TaskResults: []*pb.TaskResult{
		{}, {TaskId: a.TaskId, Attempt: a.Attempt, Token: a.Token + 1<<32, Result: []byte("wrong")}, {TaskId: "unknown", Token: 1 << 63},
	}, Progress: []*pb.Progress{{Token: 77}}})
	w.Answer(a, "right")
	w.Answer(a, "again")
	if r := <-got; r.err != nil || string(r.resp.Result) != "right" {
		t.Fatalf("%v, %v", r.resp, r.err)
	}
}

func TestRegister_SameWorkerID_ReplacesSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serve(t, dispatch.Options{}, api.Options{})
		old := h.worker("w1", 2, "f")
		keep, drop := submitting(h, &pb.SubmitRequest{Function: "f", TaskId: "keep"}), (<-chan submitted)(nil)
		a := old.Task()
		drop = submitting(h, &pb.SubmitRequest{Function: "f", TaskId: "drop"})
		b := old.Task()
		fresh := h.register(&pb.Register{WorkerId: "w1", Slots: 2, Functions: []string{"f"}, Running: []*pb.RunningTask{
			{TaskId: a.TaskId, Attempt: a.Attempt, Token: a.Token}, {TaskId: "gone", Attempt: 1, Token: 5},
		}})
		wants(t, old.End(), refused{codes.Aborted, "SESSION_REPLACED", "", false})
		if c := fresh.Cancelled(); c.TaskId != "gone" || c.Token != 5 || c.Reason != task.CancelSuperseded {
			t.Fatalf("cancel %v, want the task that is not known", c)
		}
		fresh.Fail(&pb.AssignTask{TaskId: "gone", Attempt: 1, Token: 5}, &pb.Failure{Reason: "CANCELLED"})
		again := fresh.Task() // the slot is free now
		if again.TaskId != b.TaskId || again.Attempt != 2 {
			t.Fatalf("assignment %v, want attempt 2 of %s", again, b.TaskId)
		}
		fresh.Answer(a, "kept") // with the old token
		fresh.Answer(again, "again")
		if r := <-keep; r.err != nil || string(r.resp.Result) != "kept" || r.resp.Attempt != 1 {
			t.Errorf("kept task: %v, %v", r.resp, r.err)
		}
		if r := <-drop; r.err != nil || string(r.resp.Result) != "again" || r.resp.Attempt != 2 {
			t.Errorf("other task: %v, %v", r.resp, r.err)
		}
	})
}

func TestWork_ReconnectsWithClaim_KeepsTask(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	w := h.worker("w1", 1, "f")
	got := submitting(h, &pb.SubmitRequest{Function: "f"})
	a := w.Task()
	w.Stream.CloseSend() // disconnects with a running task
	if err := w.End(); err != nil {
		t.Fatalf("a worker that closes its side ends with %v, want OK", err)
	}
	testkit.Eventually(h.t, "the task is queued again", func() bool { return h.d.Info().Queued == 1 })
	w = h.register(&pb.Register{WorkerId: "w1", Slots: 1, Functions: []string{"f"}, Running: []*pb.RunningTask{
		{TaskId: a.TaskId, Attempt: a.Attempt, Token: a.Token}}})
	w.Answer(a, "still mine")
	if r := <-got; r.err != nil || string(r.resp.Result) != "still mine" || r.resp.Attempt != 1 {
		t.Fatalf("%v, %v", r.resp, r.err)
	}
}

func TestWork_StreamBreaks_TasksMove(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	first, other := h.worker("w1", 1, "f"), h.worker("w2", 1, "f")
	got := submitting(h, &pb.SubmitRequest{Function: "f"})
	first.Task()
	first.Send(&pb.WorkRequest{Register: &pb.Register{}}) // ends its stream
	a := other.Task()
	if a.Attempt != 2 {
		t.Fatalf("assignment %v, want attempt 2", a)
	}
	other.Answer(a, "x")
	if r := <-got; r.err != nil || r.resp.WorkerId != "w2" {
		t.Fatalf("%v, %v", r.resp, r.err)
	}
}

func TestWork_Heartbeats_KeepSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serve(t, dispatch.Options{Heartbeat: time.Second}, api.Options{})
		w := h.worker("w1", 1, "f")
		for range 2 { // no other frames are sent in either direction
			f, err := w.Stream.Recv()
			if err != nil || f.Heartbeat == nil || len(f.AssignTasks)+len(f.CancelTasks) > 0 {
				t.Fatalf("%v, %v; want a heartbeat", f, err)
			}
			w.Send(&pb.WorkRequest{Heartbeat: &pb.Heartbeat{}})
		}
	})
}

func TestWork_SilentWorker_IsDisconnected(t *testing.T) {
	h := serve(t, dispatch.Options{Heartbeat: 20 * time.Millisecond}, api.Options{})
	h.worker("plain", 1, "f")
	promised, _ := testkit.Register(h.ctx, t, h.conn, &pb.Register{Slots: 1, Functions: []string{"f"}, Heartbeats: true})
	var err error
	for err == nil { // it reads, but never sends
		_, err = promised.Recv()
	}
	wants(t, err, refused{codes.Aborted, "WORKER_SILENT", "", true})
	testkit.Eventually(h.t, "only the plain worker is left", func() bool { return h.d.Info().Sessions == 1 })
	if h.d.Workers("", "", 10)[0].WorkerID != "plain" {
		t.Error("the worker that has promised no heartbeats is gone")
	}
}

func TestWork_Drain_IsAcknowledged(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	w := h.worker("w1", 2, "f")
	got := submitting(h, &pb.SubmitRequest{Function: "f"})
	a := w.Task()
	w.Send(&pb.WorkRequest{Drain: &pb.Drain{}})
	if f := w.Recv(); f.Drain == nil || f.Drain.ReconnectAfterMs != 0 {
		t.Fatalf("%v, want a drain in return", f)
	}
	next := submitting(h, &pb.SubmitRequest{Function: "f"})
	testkit.Eventually(h.t, "the next task waits", func() bool { return h.d.Info().Queued == 1 })
	w.Answer(a, "x")
	if r := <-got; r.err != nil {
		t.Fatal(r.err)
	}
	w.Stream.CloseSend()
	if err := w.End(); err != nil {
		t.Fatalf("the stream ended with %v, want OK", err)
	}
	h.worker("w2", 1, "f").Work(apitest.Echo)
	if r := <-next; r.err != nil || r.resp.Attempt != 1 {
		t.Fatalf("%v, %v", r.resp, r.err)
	}
}

// TestWork_WorkerNeverReads_OthersAreNotAffected: the assignments fill the worker's flow-control window, so
// that a send to it blocks. Other workers are not affected, and its tasks move to them.
func TestWork_WorkerNeverReads_OthersAreNotAffected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serve(t, dispatch.Options{SendLimit: time.Second}, api.Options{})
		stuck := h.worker("stuck", many, "large")
		c := h.client()
		payload := strings.Repeat("x", large)
		c.submit(streamTask(0, "large", payload))
		testkit.Eventually(h.t, "the first is given out", func() bool { return h.d.Info().Running+h.d.Info().Queued == 1 })
		for i := range uint64(many - 1) {
			c.submit(streamTask(i+1, "large", payload))
		}
		h.worker("other", 4, "large", "small").Work(func(*pb.AssignTask) *pb.TaskResult { return &pb.TaskResult{Result: []byte("ok")} })
		c.submit(streamTask(1000, "small", "")) // not affected
		if o := c.outcome(1000); string(o.Result) != "ok" {
			t.Fatalf("small task: %v", o)
		}
		for i := range uint64(many) {
			o := c.outcome(i)
			if string(o.Result) != "ok" || o.WorkerId != "other" || (i == 0 && o.Attempt != 2) {
				t.Fatalf("task %d: %v, want it done by the other worker, the first in attempt 2", i, o)
			}
		}
		wants(t, stuck.End(), refused{codes.Aborted, "SEND_BLOCKED", "", true})
		resp, err := h.admin.ListWorkers(h.ctx, &pb.ListWorkersRequest{})
		if err != nil || slices.ContainsFunc(resp.Workers, func(w *pb.Worker) bool { return w.WorkerId == "stuck" }) {
			t.Fatalf("%v, %v: the stuck worker is still listed", resp, err)
		}
	})
}

// TestWork_MaxPayload_RoutesAndFails: a worker gets no payload above its limit, and the
// client receives the reason.
func TestWork_MaxPayload_RoutesAndFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for text, reason := range map[bool]string{true: task.ReasonPayloadTooLargeForText, false: task.ReasonPayloadTooLargeForWorker} {
			h := serve(t, dispatch.Options{ClaimWindow: time.Millisecond}, api.Options{})
			small := h.register(&pb.Register{WorkerId: "small", Functions: []string{"f"}, Slots: 1, MaxPayloadBytes: 3, Text: text})
			if got := <-h.submit(h.ctx, &pb.SubmitRequest{Function: "f", Payload: []byte("1234")}); got.err != nil || got.resp.GetFailure().GetReason() != reason {
				t.Errorf("got %v, %v; want %s", got.resp, got.err, reason)
			}
			fits := h.submit(h.ctx, &pb.SubmitRequest{Function: "f", Payload: []byte("123")})
			small.Answer(small.Task(), "fits")
			if got := <-fits; string(got.resp.GetResult()) != "fits" {
				t.Errorf("got %v, %v", got.resp, got.err)
			}
			roomy := h.worker("roomy", 1, "f")
			large := h.submit(h.ctx, &pb.SubmitRequest{Function: "f", Payload: []byte("1234")})
			roomy.Answer(roomy.Task(), "large")
			if got := <-large; string(got.resp.GetResult()) != "large" {
				t.Errorf("got %v, %v", got.resp, got.err)
			}
			resp, err := h.admin.ListWorkers(h.ctx, &pb.ListWorkersRequest{})
			if err != nil || len(resp.Workers) != 2 || resp.Workers[0].MaxPayloadBytes != 0 || resp.Workers[1].MaxPayloadBytes != 3 {
				t.Errorf("listed %v, %v", resp, err)
			}
		}
	})
}

func TestWork_AttemptTimeout_IsInTheAssignment(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	w, client := h.worker("w1", 4, "f"), h.client()
	const minute = 60_000
	for _, c := range []struct{ timeout, attempt, atMost int64 }{
		{10 * minute, 0, 0}, {10 * minute, 5 * minute, 5 * minute}, {minute, 5 * minute, 0}, {10 * minute, 0, 0},
	} {
		client.submit(&pb.StreamTask{Number: 1, Function: "f", TimeoutMs: c.timeout, AttemptTimeoutMs: c.attempt})
		a := w.Task()
		if task, attempt := a.TimeRemainingMs, a.AttemptRemainingMs; task > c.timeout || task < c.timeout-minute/2 ||
			attempt > c.atMost || attempt < c.atMost-minute/2 || attempt < 0 {
			t.Errorf("%+v: %d ms remain of the task and %d of the attempt", c, task, attempt)
		}
		w.Answer(a, "x")
		client.outcome(1)
	}
}
