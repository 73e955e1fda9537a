package grpcport

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/apitest"
)

// TestRunTask_ConnectionCut_SameCallGoesOn: a phone loses its connection while a worker
// runs its task, and repeats the call.
func TestRunTask_ConnectionCut_SameCallGoesOn(t *testing.T) {
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{})
	w := h.worker("w", 2, "f")
	req := &pb.RunTaskRequest{Task: &pb.EnqueueTask{Function: "f", TaskId: "order-8", Payload: []byte("in")}}
	conn, cut := h.dial(), make(chan error, 1)
	go func() {
		_, err := pb.NewTaskServiceClient(conn).RunTask(h.ctx, req)
		cut <- err
	}()
	a := w.Task()
	conn.Close()
	if err := testkit.Receive(t, "the end of the call", cut); err == nil {
		t.Fatal("the call had an outcome before there was one")
	}
	short := &pb.RunTaskRequest{Task: req.Task, Wait: durationpb.New(time.Millisecond)}
	if r, err := h.tasks.RunTask(h.ctx, short); err != nil || r.Done || !r.Existed || r.Task.State != pb.TaskState_TASK_STATE_RUNNING {
		t.Fatalf("%v, %v; want the task, still running", r, err)
	}
	w.Answer(a, "out")
	for range 2 { // also when it has finished
		r, err := h.tasks.RunTask(h.ctx, req)
		if err != nil || !r.Done || string(r.Task.Result) != "out" || len(r.Task.Attempts) != 1 || r.Task.Payload != nil {
			t.Fatalf("%v, %v; want the outcome of the only attempt", r, err)
		}
	}
	_, err := h.tasks.RunTask(h.ctx, &pb.RunTaskRequest{Task: &pb.EnqueueTask{Function: "f", TaskId: "order-8", Payload: []byte("else")}})
	wants(t, err, refused{codes.AlreadyExists, "TASK_ID_CONFLICT", "", false})
}

// TestSubmit_Linger_SurvivesABrokenConnection: a submitted task runs once although its
// client comes back on another connection.
func TestSubmit_Linger_SurvivesABrokenConnection(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	w := h.worker("w", 4, "f")
	for name, submit := range map[string]func(pb.TaskServiceClient){
		"Submit": func(tasks pb.TaskServiceClient) {
			tasks.Submit(h.ctx, &pb.SubmitRequest{Function: "f", TaskId: "Submit", Linger: durationpb.New(time.Minute)})
		},
		"SubmitStream": func(tasks pb.TaskServiceClient) {
			stream, err := tasks.SubmitStream(h.ctx)
			if err != nil {
				t.Error(err)
				return
			}
			stream.Send(&pb.SubmitStreamRequest{Tasks: []*pb.StreamTask{{Number: 1, Function: "f", TaskId: "SubmitStream", LingerMs: 60_000}}})
			for err == nil {
				_, err = stream.Recv()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			conn, ended := h.dial(), make(chan struct{})
			go func() { submit(pb.NewTaskServiceClient(conn)); close(ended) }()
			a := w.Task()
			conn.Close()
			<-ended
			got := submitting(h, &pb.SubmitRequest{Function: "f", TaskId: name})
			w.Answer(a, "out")
			if o := <-got; o.err != nil || string(o.resp.Result) != "out" || o.resp.Attempt != 1 {
				t.Errorf("%v, %v; want the outcome of the only attempt", o.resp, o.err)
			}
		})
	}
	for _, r := range []*pb.SubmitRequest{
		{Function: "f", TaskId: "a", Linger: durationpb.New(time.Hour)}, {Function: "f", Linger: durationpb.New(time.Second)},
	} {
		_, err := h.tasks.Submit(h.ctx, r)
		wants(t, err, refused{codes.InvalidArgument, "LINGER", "linger", false})
	}
}

// watcher is a client on a WatchTasks stream.
type watcher struct {
	t      testing.TB
	stream pb.TaskService_WatchTasksClient
	leave  context.CancelFunc
	seq    uint64 // of the last response
}

func (h *house) watch(req *pb.WatchTasksRequest) *watcher {
	h.t.Helper()
	ctx, cancel := context.WithCancel(h.ctx)
	h.t.Cleanup(cancel)
	stream, err := h.tasks.WatchTasks(ctx, req)
	if err != nil {
		h.t.Fatal(err)
	}
	w := &watcher{t: h.t, stream: stream, leave: cancel}
	if first := w.recv(); first.Task != nil {
		h.t.Fatalf("the first response is %v, want none but its seq", first)
	}
	return w
}

func (w *watcher) recv() *pb.WatchTasksResponse {
	w.t.Helper()
	m, err := w.stream.Recv()
	if err != nil {
		w.t.Fatalf("watch: %v", err)
	}
	if m.Seq == 0 || m.Seq < w.seq {
		w.t.Fatalf("seq %d after %d", m.Seq, w.seq)
	}
	w.seq = m.Seq
	return m
}

// until reads until the task has this state, and returns it.
func (w *watcher) until(id string, state pb.TaskState) *pb.Task {
	w.t.Helper()
	for {
		if m := w.recv(); m.Task.GetTaskId() == id && m.Task.State == state {
			return m.Task
		}
	}
}

const succeeded = pb.TaskState_TASK_STATE_SUCCEEDED

// TestWatchTasks_ClientWasOffline_MissesNoOutcome: the client misses an outcome, a new
// task and a restart of the balancer.
func TestWatchTasks_ClientWasOffline_MissesNoOutcome(t *testing.T) {
	store := memory.New()
	h := serve(t, dispatch.Options{Store: store}, api.Options{})
	w := h.worker("w", 1, "f")
	client := h.watch(&pb.WatchTasksRequest{All: true})
	h.enqueue(&pb.EnqueueTask{Function: "f", TaskId: "a"})
	client.until("a", pb.TaskState_TASK_STATE_RUNNING)
	client.leave()

	w.Answer(w.Task(), "out-a")
	h.enqueue(&pb.EnqueueTask{Function: "f", TaskId: "b"})
	w.Answer(w.Task(), "out-b")
	for _, id := range []string{"a", "b"} {
		if _, err := h.tasks.WaitTask(h.ctx, &pb.WaitTaskRequest{TaskId: id}); err != nil {
			t.Fatal(err)
		}
	}
	h.d.Close()
	h.s.Close()

	h = serve(t, dispatch.Options{Store: store}, api.Options{})
	back := h.watch(&pb.WatchTasksRequest{All: true, AfterSeq: client.seq})
	got := map[string]string{}
	for range 2 {
		task := back.recv().Task
		got[task.GetTaskId()] = string(task.GetResult())
	}
	if got["a"] != "out-a" || got["b"] != "out-b" {
		t.Errorf("after the restart came %v, want both outcomes", got)
	}
	h.enqueue(&pb.EnqueueTask{Function: "f", TaskId: "c"})
	back.until("c", pb.TaskState_TASK_STATE_QUEUED)
}

// TestWatchTasks_NamedTasks_EndsWithTheLastOutcome: tasks that have finished, or that do
// not exist, are reported at once.
func TestWatchTasks_NamedTasks_EndsWithTheLastOutcome(t *testing.T) {
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{})
	w := h.worker("w", 1, "f")
	h.enqueue(&pb.EnqueueTask{Function: "f", TaskId: "a"})
	w.Answer(w.Task(), "out-a")
	h.enqueue(&pb.EnqueueTask{Function: "f", TaskId: "b"})
	h.enqueue(&pb.EnqueueTask{Function: "f", TaskId: "other"})
	last := w.Task()
	client := h.watch(&pb.WatchTasksRequest{TaskIds: []string{"a", "b", "missing"}})
	if a := client.recv().Task; string(a.GetResult()) != "out-a" {
		t.Errorf("%v, want the outcome of a", a)
	}
	client.until("b", pb.TaskState_TASK_STATE_RUNNING)
	if m := client.recv().Task; m.GetTaskId() != "missing" || m.GetState() != 0 {
		t.Errorf("%v, want the missing task without a state", m)
	}
	w.Answer(last, "out-b")
	if b := client.recv().Task; string(b.GetResult()) != "out-b" {
		t.Errorf("%v, want the outcome of b", b)
	}
	if m, err := client.stream.Recv(); err != io.EOF {
		t.Errorf("%v, %v; want the end of the stream", m, err)
	}
}

func TestDrain_OpenWatchesAndPolls_EndWithTheReason(t *testing.T) {
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{})
	client := h.watch(&pb.WatchTasksRequest{All: true})
	poll := make(chan error, 1)
	go func() {
		_, err := h.tasks.RunTask(h.ctx, &pb.RunTaskRequest{Task: &pb.EnqueueTask{Function: "f", TaskId: "a"}})
		poll <- err
	}()
	client.until("a", pb.TaskState_TASK_STATE_QUEUED)
	if err := h.s.Drain(h.ctx); err != nil {
		t.Fatal(err)
	}
	draining := refused{codes.Unavailable, "DRAINING", "", true}
	wants(t, testkit.Receive(t, "the end of the call", poll), draining)
	_, err := client.stream.Recv()
	wants(t, err, draining)
}

// TestWatchTasks_OneOf2000DoesNotRead_OthersAreUndisturbed: the balancer ends the stream
// of that one, and all others get the outcome.
func TestWatchTasks_OneOf2000DoesNotRead_OthersAreUndisturbed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serve(t, dispatch.Options{Store: memory.New(), SendLimit: 2 * time.Second}, api.Options{})
		h.enqueue(&pb.EnqueueTask{Function: "last", TaskId: "last"})
		clients := make([]*watcher, 1999)
		for i := range clients {
			clients[i] = h.watch(&pb.WatchTasksRequest{TaskIds: []string{"last"}})
			clients[i].recv()
		}
		slow := h.watch(&pb.WatchTasksRequest{All: true})
		h.worker("w", 1, "f").Work(apitest.Echo)
		for range 20 {
			h.enqueue(&pb.EnqueueTask{Function: "f", Payload: make([]byte, 100<<10)})
		}
		h.worker("last", 1, "last").Work(apitest.Echo)
		for _, c := range clients {
			c.until("last", succeeded)
		}
		testkit.Eventually(t, "the balancer has ended the slow stream", func() bool {
			calls, _ := h.s.services.RefusalCounts()
			return len(calls) > 0
		})
		var err error
		for err == nil {
			_, err = slow.stream.Recv()
		}
		wants(t, err, refused{codes.Aborted, "SEND_BLOCKED", "", true})
	})
}

func TestWatchTasks_InvalidRequest_IsRefused(t *testing.T) {
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{})
	for _, c := range []struct {
		req   *pb.WatchTasksRequest
		field string
	}{
		{&pb.WatchTasksRequest{}, "task_ids"},
		{&pb.WatchTasksRequest{All: true, TaskIds: []string{"a"}}, "task_ids"},
		{&pb.WatchTasksRequest{TaskIds: make([]string, 1001)}, "task_ids"},
		{&pb.WatchTasksRequest{All: true, AfterSeq: 1 << 63}, "after_seq"},
	} {
		stream, err := h.tasks.WatchTasks(h.ctx, c.req)
		if err == nil {
			_, err = stream.Recv()
		}
		wants(t, err, refused{codes.InvalidArgument, strings.ToUpper(c.field), c.field, false})
	}
	_, err := h.tasks.RunTask(h.ctx, &pb.RunTaskRequest{})
	wants(t, err, refused{codes.InvalidArgument, "FUNCTION", "function", false})
	_, err = h.tasks.RunTask(h.ctx, &pb.RunTaskRequest{Wait: durationpb.New(time.Hour)})
	wants(t, err, refused{codes.InvalidArgument, "WAIT", "wait", false})
}
