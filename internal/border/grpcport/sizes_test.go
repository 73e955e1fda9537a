package grpcport

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/apitest"
)

// stock is the largest message that gRPC libraries receive by default.
const stock = 4 << 20

// longestName returns the longest permitted name.
func longestName(c string) string { return strings.Repeat(c, task.MaxIDLen) }

func largestMetadata() map[string]string {
	m := map[string]string{}
	for i := range task.MaxMetadataItems {
		key := fmt.Sprintf("%02d", i)
		m[key] = strings.Repeat("v", task.MaxMetadataBytes/task.MaxMetadataItems-len(key))
	}
	return m
}

func largestFailure() *task.Failure {
	return &task.Failure{
		Reason: strings.Repeat("R", task.MaxFailureReason), Message: strings.Repeat("m", task.MaxFailureMessage),
		Retry: true, RetryAfter: math.MaxInt64, ErrorType: strings.Repeat("t", task.MaxErrorType),
	}
}

// largestRecord exceeds what a task can have: it has a result and a failure, and long
// texts as older balancers stored them.
func largestRecord(id string) *task.Record {
	now := time.Now()
	r := &task.Record{
		Task: task.Task{
			ID: id, Function: longestName("f"), Payload: make([]byte, task.DefaultMaxPayload), Metadata: largestMetadata(),
			Deadline: now, MaxAttempts: task.MaxMaxAttempts, Priority: 5, Durable: &task.Durable{RunAt: now},
		},
		State: task.Failed, Enqueued: now, Due: now, FailedAttempts: 1 << 30, LostAttempts: 1 << 30, Finished: now, ForgetAt: now,
		Outcome: task.Outcome{State: task.Failed, Result: make([]byte, task.DefaultMaxPayload), Failure: largestFailure()},
	}
	r.Outcome.Failure.Message = strings.Repeat("m", 1<<20)
	for range task.MaxAttemptsKept {
		f := largestFailure()
		f.Message += strings.Repeat("x", 1<<20)
		r.Attempts = append(r.Attempts, task.Attempt{Number: 1 << 30, Token: 1 << 63, WorkerID: longestName("w"), Started: now, Ended: now, Failure: f})
	}
	return r
}

func TestAnswers_LargestAtTheDefaults_FitAStockLibrary(t *testing.T) {
	h, k := serveShelf(t, dispatch.Options{})
	id := longestName("i")
	k.Put(largestRecord(id))
	small := grpc.MaxCallRecvMsgSize(stock)
	check := func(what string, m proto.Message, err error) {
		if err != nil {
			t.Errorf("%s: %v", what, err)
		} else if size := proto.Size(m); size >= stock {
			t.Errorf("%s: %d bytes", what, size)
		}
	}
	got, err := h.tasks.GetTask(h.ctx, &pb.GetTaskRequest{TaskId: id}, small)
	check("GetTask", got, err)
	waited, err := h.tasks.WaitTask(h.ctx, &pb.WaitTaskRequest{TaskId: id}, small)
	check("WaitTask", waited, err)
	cancelled, err := h.tasks.CancelTask(h.ctx, &pb.CancelTaskRequest{TaskId: id}, small)
	check("CancelTask", cancelled, err)
	explained, err := h.tasks.ExplainTask(h.ctx, &pb.ExplainTaskRequest{TaskId: id}, small)
	check("ExplainTask", explained, err)
	retried, err := h.tasks.RetryTask(h.ctx, &pb.RetryTaskRequest{TaskId: id}, small)
	check("RetryTask", retried, err)
	req := &pb.EnqueueRequest{}
	for range maxEnqueue {
		req.Tasks = append(req.Tasks, &pb.EnqueueTask{TaskId: longestName("/"), Function: longestName("f")})
	}
	enqueued, err := h.tasks.Enqueue(h.ctx, req, small)
	check("Enqueue", enqueued, err)
}

func TestListings_Views_SelectFields(t *testing.T) {
	h, k := serveShelf(t, dispatch.Options{})
	id := longestName("i")
	k.Put(largestRecord(id))
	full := pb.TaskView_TASK_VIEW_FULL
	for what, call := range map[string]func(pb.TaskView) (*pb.Task, error){
		"GetTask": func(v pb.TaskView) (*pb.Task, error) {
			r, err := h.tasks.GetTask(h.ctx, &pb.GetTaskRequest{TaskId: id, View: v})
			return r.GetTask(), err
		},
		"WaitTask": func(v pb.TaskView) (*pb.Task, error) {
			r, err := h.tasks.WaitTask(h.ctx, &pb.WaitTaskRequest{TaskId: id, View: v})
			return r.GetTask(), err
		},
	} {
		got, err := call(0)
		if err != nil || got.Payload != nil || len(got.Result) != task.DefaultMaxPayload || len(got.Metadata) != task.MaxMetadataItems || len(got.Attempts) != 100 {
			t.Errorf("%s without a view: %v, payload of %d bytes", what, err, len(got.GetPayload()))
		}
		if got, err = call(full); err != nil || len(got.Payload) != task.DefaultMaxPayload {
			t.Errorf("%s in full: %v, payload of %d bytes", what, err, len(got.GetPayload()))
		}
		if size := proto.Size(got); size > 2*task.DefaultMaxPayload+1<<20 {
			t.Errorf("%s in full: %d bytes, more than the contract says", what, size)
		}
		_, err = call(3)
		wants(t, err, refused{codes.InvalidArgument, "VIEW", "view", false})
	}
}

// TestFrames_LargestAtTheDefaults_FitAStockLibrary measures the dispatcher's largest
// frames on the wire.
func TestFrames_LargestAtTheDefaults_FitAStockLibrary(t *testing.T) {
	assignment := func(payload int) dispatch.Assignment {
		return dispatch.Assignment{
			TaskID: longestName("i"), Attempt: 1 << 30, Token: 1 << 63, Function: longestName("f"),
			Payload: make([]byte, payload), Metadata: largestMetadata(), Deadline: time.Now().Add(366 * 24 * time.Hour), AttemptMargin: 1,
		}
	}
	f := dispatch.Frame{
		Assign: []dispatch.Assignment{assignment(task.DefaultMaxPayload)}, Heartbeat: true, Drain: true, ReconnectAfter: time.Hour, Leave: true,
		Acked: make([]uint64, dispatch.MaxFrameAcks),
	}
	for range dispatch.MaxFrameCancels {
		f.Cancel = append(f.Cancel, dispatch.Cancel{TaskID: longestName("i"), Token: 1 << 63, Reason: task.CancelAttemptTimeout})
	}
	var w workFrame
	if size := proto.Size(w.fill(&f)); size >= stock {
		t.Errorf("a frame with one task at the payload limit has %d bytes", size)
	}

	c := &clientStream{s: &taskService{Tasks: serve(t, dispatch.Options{}, api.Options{}).s.services.Tasks}}
	one := api.Answer{Number: 1 << 63, TaskID: longestName("i"), Outcome: task.Outcome{Result: make([]byte, task.DefaultMaxPayload), WorkerID: longestName("w"), Attempt: 1 << 30}}
	refused := api.Answer{Number: 1 << 63, TaskID: longestName("i"), Err: api.Refuse(task.CheckID(longestName("/")))}
	failed := api.Answer{Number: 1 << 63, TaskID: longestName("i"), Outcome: task.Outcome{Failure: largestFailure(), WorkerID: longestName("w"), Attempt: 1 << 30}}
	for what, all := range map[string][]api.Answer{
		"results": answers(300, one), "refusals": answers(300, refused), "failures": answers(300, failed),
	} {
		n, frame := fitting(all), &pb.SubmitStreamResponse{}
		c.fill(frame, all[:n])
		if size := proto.Size(frame); size >= stock {
			t.Errorf("%s: a frame of %d has %d bytes", what, n, size)
		}
	}
}

func TestTasks_LargestAtTheDefaults_PassThroughStockLibraries(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	small := grpc.MaxCallRecvMsgSize(stock)
	stream, err := h.work.Work(h.ctx, small)
	if err != nil {
		t.Fatal(err)
	}
	name := longestName("f")
	w := &apitest.Worker{T: h.t, Stream: stream}
	w.Send(&pb.WorkRequest{Register: &pb.Register{WorkerId: longestName("w"), Slots: 300, Functions: []string{name}}})
	answered := make(chan error, 1)
	go func() {
		req := &pb.SubmitRequest{TaskId: longestName("i"), Function: name, Payload: make([]byte, task.DefaultMaxPayload), Metadata: largestMetadata()}
		resp, err := h.tasks.Submit(h.ctx, req, small)
		if err == nil && len(resp.Result) != task.DefaultMaxPayload {
			err = fmt.Errorf("a result of %d bytes", len(resp.Result))
		}
		answered <- err
	}()
	w.Answer(w.Task(), string(make([]byte, task.DefaultMaxPayload)))
	if err := <-answered; err != nil {
		t.Fatal(err)
	}
	c := h.client()
	for i := range uint64(300) { // their metadata alone exceeds a frame
		c.submit(&pb.StreamTask{Number: i, Function: name, Metadata: largestMetadata(), TimeoutMs: time.Hour.Milliseconds()})
	}
	for got := 0; got < 300; {
		got += len(w.Recv().AssignTasks)
	}
}

// pagesOf reads a whole listing with the default message limit.
func pagesOf(t *testing.T, ask func(token string, stock grpc.CallOption) (resp proto.Message, entries int, next string, err error)) (pages, entries int) {
	t.Helper()
	for token := ""; ; {
		resp, n, next, err := ask(token, grpc.MaxCallRecvMsgSize(stock))
		if err != nil {
			t.Fatal(err)
		}
		if size := proto.Size(resp); size >= stock {
			t.Errorf("page %d has %d bytes", pages, size)
		}
		pages, entries = pages+1, entries+n
		if token = next; token == "" {
			return pages, entries
		}
		if n == 0 {
			t.Fatal("an empty page that is not the last")
		}
	}
}

// fleet is a backend with a thousand workers of the maximum size.
type fleet struct {
	*dispatch.Dispatcher
	workers []dispatch.WorkerInfo
}

func newFleet(d *dispatch.Dispatcher) api.Backend {
	functions := make([]string, task.MaxWorkerFuncs)
	for i := range functions {
		functions[i] = fmt.Sprintf("%0*d", task.MaxFunctionLen, i)
	}
	running := make([]balance.RunningInfo, 100)
	for i := range running {
		running[i] = balance.RunningInfo{
			TaskID: longestName("i"), Function: longestName("f"), Attempt: 1 << 30, For: time.Hour,
			Progress: dispatch.Progress{Percent: 100, Message: strings.Repeat("p", maxProgressMessage)},
		}
	}
	f := &fleet{Dispatcher: d}
	for i := range 1000 {
		id := fmt.Sprintf("%0*d", task.MaxIDLen, i)
		f.workers = append(f.workers, dispatch.WorkerInfo{SessionInfo: balance.SessionInfo{
			Registration: dispatch.Registration{
				WorkerID: id, SessionID: longestName("s"), Address: longestName("a"), Functions: functions, Slots: task.MaxSlots,
				Labels: largestMetadata(), Build: strings.Repeat("b", task.MaxBuild),
			},
			Connected: time.Hour, Done: 1 << 60, Running: running,
		}})
	}
	return f
}

func (f *fleet) Workers(_, after string, limit int) []dispatch.WorkerInfo {
	i, found := slices.BinarySearchFunc(f.workers, after, func(w dispatch.WorkerInfo, id string) int { return strings.Compare(w.WorkerID, id) })
	if found {
		i++
	}
	return f.workers[i:min(i+limit, len(f.workers))]
}

func (*fleet) Functions(after string, limit int) (infos []dispatch.FunctionInfo) {
	for i := range 3000 {
		if name := fmt.Sprintf("%0*d", task.MaxFunctionLen, i); name > after && len(infos) < limit {
			infos = append(infos, dispatch.FunctionInfo{Name: name, Queued: 1 << 60, QueuedBytes: 1 << 60})
		}
	}
	return infos
}

func TestPages_LargestEntries_FitAStockLibrary(t *testing.T) {
	testkit.Long(t)
	h := serveInside(t, dispatch.Options{}, api.Options{}, newFleet)
	ctx := t.Context() // it takes long under load
	pages, n := pagesOf(t, func(token string, stock grpc.CallOption) (proto.Message, int, string, error) {
		r, err := h.admin.ListWorkers(ctx, &pb.ListWorkersRequest{PageSize: maxPage, PageToken: token}, stock)
		return r, len(r.GetWorkers()), r.GetNextPageToken(), err
	})
	if n != 1000 || pages < 30 || pages > 100 {
		t.Errorf("%d workers on %d pages", n, pages)
	}
	pages, n = pagesOf(t, func(token string, stock grpc.CallOption) (proto.Message, int, string, error) {
		r, err := h.admin.ListFunctions(ctx, &pb.ListFunctionsRequest{PageSize: maxPage, PageToken: token}, stock)
		return r, len(r.GetFunctions()), r.GetNextPageToken(), err
	})
	if n != 3000 || pages != 3 {
		t.Errorf("%d functions on %d pages, want 3,000 on 3", n, pages)
	}
	for batch := range 3 {
		req := &pb.ReportTextPeersRequest{AdapterId: longestName("a"), Run: longestName("r")}
		for i := range maxTextReport {
			req.TextPeers = append(req.TextPeers, &pb.TextPeer{
				Kind: pb.TextPeerKind_TEXT_PEER_KIND_CLIENT, Address: fmt.Sprintf("fe80::%x:%x", batch, i), Port: strings.Repeat("p", maxTextAddress), Tasks: 1 << 50,
			})
		}
		if _, err := h.admin.ReportTextPeers(ctx, req); err != nil {
			t.Fatal(err)
		}
	}
	pages, n = pagesOf(t, func(token string, stock grpc.CallOption) (proto.Message, int, string, error) {
		r, err := h.admin.ListTextPeers(ctx, &pb.ListTextPeersRequest{PageSize: maxPage, PageToken: token}, stock)
		return r, len(r.GetTextPeers()), r.GetNextPageToken(), err
	})
	if n != 3000 || pages != 3 {
		t.Errorf("%d text peers on %d pages, want 3,000 on 3", n, pages)
	}
}

func TestListTasks_LongMessages_FitAStockLibrary(t *testing.T) {
	h, k := serveShelf(t, dispatch.Options{})
	for i := range 1000 {
		k.Put(&task.Record{
			Task: task.Task{ID: fmt.Sprintf("%0*d", task.MaxIDLen, i), Function: longestName("f"), Metadata: largestMetadata()}, State: task.Failed,
			Outcome: task.Outcome{State: task.Failed, Failure: largestFailure()},
		})
	}
	pages, n := pagesOf(t, func(token string, stock grpc.CallOption) (proto.Message, int, string, error) {
		r, err := h.tasks.ListTasks(h.ctx, &pb.ListTasksRequest{PageSize: maxPage, PageToken: token}, stock)
		return r, len(r.GetTasks()), r.GetNextPageToken(), err
	})
	if n != 1000 || pages != 3 {
		t.Errorf("%d tasks on %d pages, want 1,000 on 3", n, pages)
	}
}
