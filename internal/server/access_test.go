package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/auth"
	"reparto/internal/border/textport"
	"reparto/internal/server/profiles"
	"reparto/internal/test/testkit"
)

func TestMain(m *testing.M) {
	testkit.Overlap(8)
	testkit.CollectRarely()
	goleak.VerifyTestMain(m)
}

// kinds are the kinds of callers, which are the columns of the table.
var kinds = []struct{ name, is string }{
	{"nobody", "no credentials"},
	{"wrong", "a token that is not in the file"},
	{"expired", "a token whose time is over"},
	{"client", "may submit for `sum`"},
	{"other", "may submit for `images.*` alone"},
	{"worker", "may work for `sum`"},
	{"planner", "may submit for `sum`, and use the schedules `shop.*`"},
	{"approver", "may answer for `images.*`"},
	{"monitor", "may read metrics, and nothing else"},
	{"observer", "may observe, and nothing else"},
	{"auditor", "may observe and see payloads"},
	{"admin", "may administer, and nothing else"},
}

// town is a balancer with a file of principals.
type town struct {
	t      *testing.T
	ctx    context.Context
	file   string
	tokens map[string]string // by kind of caller
	conn   grpc.ClientConnInterface
	s      *Server
	log    *testkit.Output // warnings
}

// newTown starts a balancer. text is the YAML entry for the principal of the text ports.
func newTown(t *testing.T, text string) *town {
	t.Helper()
	return foundTown(t, text, func(o Options) *linked {
		o.Blobs.Location, o.HTTP = "file:"+t.TempDir(), HTTP{Address: "127.0.0.1:0", Profiles: profiles.Handler()}
		o.Legacy = textport.Options{ClientAddress: "127.0.0.1:0", WorkerAddress: "127.0.0.1:0", ReportInterval: 20 * time.Millisecond}
		return serve(t, o)
	})
}

// town is like newTown, with only the gRPC port.
func (s *site) town(text string) *town {
	s.t.Helper()
	return foundTown(s.t, text, func(o Options) *linked { return s.balancer("a", o) })
}

func foundTown(t *testing.T, text string, start func(Options) *linked) *town {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	w := &town{t: t, ctx: ctx, file: filepath.Join(t.TempDir(), "auth.yaml"), tokens: map[string]string{}, log: new(testkit.Output)}
	var yaml strings.Builder
	yaml.WriteString("principals:\n")
	add := func(name, rights string) {
		token, hash := auth.NewToken()
		w.tokens[name] = token
		fmt.Fprintf(&yaml, "  - {name: %s, tokens: [%s], %s}\n", name, hash, rights)
	}
	add("client", `submit: [sum]`)
	add("other", `submit: ["images.*"]`)
	add("worker", `work: [sum]`)
	add("approver", `answer: ["images.*"]`)
	add("monitor", `monitor: true`)
	add("observer", `observe: true`)
	add("auditor", `observe: true, payloads: true`)
	add("admin", `administer: true`)
	add("coworker", `work: [sum]`)
	add("elsewhere", `work: ["images.*"]`)
	add("bird", `submit: ["*"], schedule: ["*"]`)
	add("planner", `submit: [sum], schedule: ["shop.*"]`)
	token, hash := auth.NewToken()
	w.tokens["expired"] = token
	fmt.Fprintf(&yaml, "  - {name: late, tokens: [{hash: %q, expires: 2020-01-01T00:00:00Z}], submit: [sum]}\n", hash)
	w.tokens["wrong"], _ = auth.NewToken()
	yaml.WriteString(text)
	w.write(yaml.String())
	b := start(Options{Log: w.log.Logger(slog.LevelWarn), Auth: w.file, DrainTimeout: time.Second})
	w.s, w.conn = b.s, b.conn
	t.Cleanup(cancel)
	return w
}

func (w *town) write(yaml string) {
	w.t.Helper()
	if err := os.WriteFile(w.file, []byte(yaml), 0o600); err != nil {
		w.t.Fatal(err)
	}
}

// as returns a context for calls by a kind of caller.
func (w *town) as(kind string) context.Context {
	if token := w.tokens[kind]; token != "" {
		return metadata.AppendToOutgoingContext(w.ctx, "authorization", "Bearer "+token)
	}
	return w.ctx
}

// question returns the ID of a manual task of the caller other.
func (w *town) question() string {
	w.t.Helper()
	question := &pb.EnqueueTask{TaskId: "question", Function: "images.resize", Manual: true}
	if _, err := pb.NewTaskServiceClient(w.conn).Enqueue(w.as("other"), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{question}}); err != nil {
		w.t.Error(err)
	}
	return question.TaskId
}

// listener returns the ID of a task of the principal "other" that takes signals, and does not start.
func (w *town) listener() string {
	w.t.Helper()
	later := &pb.EnqueueTask{TaskId: "listener", Function: "images.resize", Delay: durationpb.New(time.Hour)}
	if _, err := pb.NewTaskServiceClient(w.conn).Enqueue(w.as("other"), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{later}}); err != nil {
		w.t.Error(err)
	}
	return later.TaskId
}

// errWithheld means that a call succeeded without the payload of a task.
var errWithheld = errors.New("OK, without it")

// cell returns a table cell for a result: OK, or a code and a reason.
func cell(err error) string {
	if err == errWithheld {
		return err.Error()
	}
	if refused, ok := errors.AsType[httpRefusal](err); ok {
		return refused.Error()
	}
	st := status.Convert(err)
	if st.Code() == codes.OK {
		return "OK"
	}
	for _, d := range st.Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			return st.Code().String() + " · " + info.Reason
		}
	}
	return st.Code().String() + " · " + st.Message()
}

// framed converts an error in a frame into an error of a call.
func framed(e *pb.Error) error {
	if e == nil {
		return nil
	}
	st, err := status.New(codes.Code(e.Code), e.Message).WithDetails(&errdetails.ErrorInfo{Reason: e.Reason})
	if err != nil {
		return err
	}
	return st.Err()
}

// row is a call in the table.
type row struct {
	name string
	call func(context.Context) error
}

// adapters numbers the adapter IDs used in reports.
var adapters atomic.Int64

// calls returns the rows of the table: one per RPC. Calls about a task use one of another
// client, and submissions use the function sum.
func (w *town) calls(theirs string) []row {
	tasks, admin, payloads := pb.NewTaskServiceClient(w.conn), pb.NewAdminServiceClient(w.conn), pb.NewPayloadServiceClient(w.conn)
	return []row{
		{"TaskService.Submit", func(ctx context.Context) error {
			_, err := tasks.Submit(ctx, &pb.SubmitRequest{Function: "sum", FailFast: true})
			return err
		}},
		{"TaskService.SubmitStream", func(ctx context.Context) error {
			stream, err := tasks.SubmitStream(ctx)
			if err != nil {
				return err
			}
			_ = stream.Send(&pb.SubmitStreamRequest{Tasks: []*pb.StreamTask{{Number: 1, Function: "sum", FailFast: true}}})
			for {
				frame, err := stream.Recv()
				if err != nil {
					return err
				}
				for _, o := range frame.GetOutcomes() {
					_ = stream.CloseSend()
					return framed(o.Error)
				}
			}
		}},
		{"TaskService.Enqueue", func(ctx context.Context) error {
			resp, err := tasks.Enqueue(ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "sum"}}})
			if err != nil {
				return err
			}
			return framed(resp.Results[0].Error)
		}},
		{"TaskService.StreamCall", func(ctx context.Context) error {
			stream, err := tasks.StreamCall(ctx, &pb.SubmitRequest{Function: "sum"})
			if err == nil {
				_, err = stream.Recv()
			}
			return err
		}},
		{"TaskService.EnqueueStream", func(ctx context.Context) error {
			stream, err := tasks.EnqueueStream(ctx)
			if err != nil {
				return err
			}
			_ = stream.Send(&pb.EnqueueStreamRequest{Tasks: []*pb.EnqueueTask{{Function: "sum"}}})
			_ = stream.CloseSend()
			for {
				if resp, err := stream.Recv(); err != nil {
					return err
				} else if len(resp.Results) > 0 {
					return framed(resp.Results[0].Error)
				}
			}
		}},
		{"TaskService.Enqueue, fresh_id with the id of that task", func(ctx context.Context) error {
			return w.overwrite(ctx, theirs)
		}},
		{"TaskService.RunTask", func(ctx context.Context) error {
			_, err := tasks.RunTask(ctx, &pb.RunTaskRequest{Task: &pb.EnqueueTask{Function: "sum"}, Wait: durationpb.New(time.Millisecond)})
			return err
		}},
		{"TaskService.GetTask", func(ctx context.Context) error {
			_, err := tasks.GetTask(ctx, &pb.GetTaskRequest{TaskId: theirs})
			return err
		}},
		{"TaskService.GetTask, with the payload", func(ctx context.Context) error {
			resp, err := tasks.GetTask(ctx, &pb.GetTaskRequest{TaskId: theirs, View: pb.TaskView_TASK_VIEW_FULL})
			if err == nil && string(resp.Task.Payload) != "secret" {
				return errWithheld
			}
			return err
		}},
		{"TaskService.WaitTask", func(ctx context.Context) error {
			_, err := tasks.WaitTask(ctx, &pb.WaitTaskRequest{TaskId: theirs})
			return err
		}},
		{"TaskService.WatchTasks", func(ctx context.Context) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			stream, err := tasks.WatchTasks(ctx, &pb.WatchTasksRequest{TaskIds: []string{theirs}})
			if err == nil {
				_, err = stream.Recv()
			}
			if err != nil {
				return err
			}
			m, err := stream.Recv()
			if err == nil && m.GetTask().GetState() == 0 { // how a watch reports a task that does not exist
				return framed(&pb.Error{Code: int32(codes.NotFound), Reason: "TASK_NOT_FOUND"})
			}
			return err
		}},
		{"TaskService.ReadOutput", func(ctx context.Context) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			stream, err := tasks.ReadOutput(ctx, &pb.ReadOutputRequest{TaskId: theirs})
			if err == nil {
				_, err = stream.Recv()
			}
			return err
		}},
		{"TaskService.ListTasks", func(ctx context.Context) error {
			_, err := tasks.ListTasks(ctx, &pb.ListTasksRequest{})
			return err
		}},
		{"TaskService.ListTasks, of that task's owner", func(ctx context.Context) error {
			_, err := tasks.ListTasks(ctx, &pb.ListTasksRequest{Filter: &pb.TaskFilter{Owner: "other"}})
			return err
		}},
		{"TaskService.ListFailureReasons", func(ctx context.Context) error {
			_, err := tasks.ListFailureReasons(ctx, &pb.ListFailureReasonsRequest{})
			return err
		}},
		{"TaskService.ExplainTask", func(ctx context.Context) error {
			_, err := tasks.ExplainTask(ctx, &pb.ExplainTaskRequest{TaskId: theirs})
			return err
		}},
		{"TaskService.CancelTask", func(ctx context.Context) error {
			_, err := tasks.CancelTask(ctx, &pb.CancelTaskRequest{TaskId: theirs})
			return err
		}},
		{"TaskService.AnswerTask", func(ctx context.Context) error {
			_, err := tasks.AnswerTask(ctx, &pb.AnswerTaskRequest{TaskId: w.question()})
			return err
		}},
		{"TaskService.SendSignal", func(ctx context.Context) error {
			_, err := tasks.SendSignal(ctx, &pb.SendSignalRequest{TaskId: w.listener(), Name: "paid"})
			return err
		}},
		{"TaskService.RepairTask", func(ctx context.Context) error {
			_, err := tasks.RepairTask(ctx, &pb.RepairTaskRequest{Retry: &pb.RetryTaskRequest{TaskId: theirs}, DryRun: true})
			return err
		}},
		{"TaskService.RetryTask", func(ctx context.Context) error {
			_, err := tasks.RetryTask(ctx, &pb.RetryTaskRequest{TaskId: theirs})
			return err
		}},
		{"TaskService.RescheduleTask", func(ctx context.Context) error {
			_, err := tasks.RescheduleTask(ctx, &pb.RescheduleTaskRequest{TaskId: theirs})
			return err
		}},
		{"TaskService.RescheduleTasks, of that task's owner", func(ctx context.Context) error {
			_, err := tasks.RescheduleTasks(ctx, &pb.RescheduleTasksRequest{Filter: &pb.TaskFilter{Owner: "other"}})
			return err
		}},
		{"TaskService.DeleteTask", func(ctx context.Context) error {
			_, err := tasks.DeleteTask(ctx, &pb.DeleteTaskRequest{TaskId: w.theirs()})
			return err
		}},
		{"TaskService.CancelTasks, of that task's owner", func(ctx context.Context) error {
			_, err := tasks.CancelTasks(ctx, &pb.CancelTasksRequest{Filter: &pb.TaskFilter{Owner: "other"}})
			return err
		}},
		{"TaskService.RetryTasks, of that task's owner", func(ctx context.Context) error {
			_, err := tasks.RetryTasks(ctx, &pb.RetryTasksRequest{Filter: &pb.TaskFilter{Owner: "other"}})
			return err
		}},
		{"TaskService.DeleteTasks, of that task's owner", func(ctx context.Context) error {
			_, err := tasks.DeleteTasks(ctx, &pb.DeleteTasksRequest{Filter: &pb.TaskFilter{Owner: "other"}, DryRun: true}) // later rows need the task
			return err
		}},
		{"POST /v1/streams/sum", func(ctx context.Context) error { return w.ask(ctx, http.MethodPost, "/v1/streams/sum") }},
		{"POST /v1/functions/sum", func(ctx context.Context) error { return w.ask(ctx, http.MethodPost, "/v1/functions/sum") }},
		{"GET /v1/tasks", func(ctx context.Context) error { return w.get(ctx, "/v1/tasks") }},
		{"GET /v1/tasks/ID", func(ctx context.Context) error { return w.get(ctx, "/v1/tasks/"+theirs) }},
		{"GET /v1/tasks/ID/events", func(ctx context.Context) error { return w.get(ctx, "/v1/tasks/"+theirs+"/events") }},
		{"GET /v1/tasks/ID/output", func(ctx context.Context) error { return w.get(ctx, "/v1/tasks/"+theirs+"/output?follow=false") }},
		{"POST /v1/tasks/ID/cancel", func(ctx context.Context) error { return w.ask(ctx, http.MethodPost, "/v1/tasks/"+theirs+"/cancel") }},
		{"POST /v1/tasks/ID/answer", func(ctx context.Context) error {
			return w.ask(ctx, http.MethodPost, "/v1/tasks/"+w.question()+"/answer")
		}},
		{"POST /v1/tasks/ID/signals/NAME", func(ctx context.Context) error {
			return w.ask(ctx, http.MethodPost, "/v1/tasks/"+w.listener()+"/signals/paid")
		}},
		{"POST /v1/tasks/ID/repair", func(ctx context.Context) error {
			return w.ask(ctx, http.MethodPost, "/v1/tasks/"+theirs+"/repair")
		}},
		{"POST /v1/tasks/ID/retry", func(ctx context.Context) error { return w.ask(ctx, http.MethodPost, "/v1/tasks/"+theirs+"/retry") }},
		{"POST /v1/tasks/ID/run-now", func(ctx context.Context) error { return w.ask(ctx, http.MethodPost, "/v1/tasks/"+theirs+"/run-now") }},
		{"POST /v1/tasks/ID/reschedule", func(ctx context.Context) error {
			return w.ask(ctx, http.MethodPost, "/v1/tasks/"+theirs+"/reschedule?delay=0")
		}},
		{"GET /v1/openapi.yaml", func(ctx context.Context) error { return w.get(ctx, "/v1/openapi.yaml") }},
		{"WorkerService.Work", func(ctx context.Context) error { return w.register(ctx, "sum") }},
		{"AdminService.ListWorkers", func(ctx context.Context) error {
			_, err := admin.ListWorkers(ctx, &pb.ListWorkersRequest{})
			return err
		}},
		{"AdminService.DrainWorker", func(ctx context.Context) error {
			_, err := admin.DrainWorker(ctx, &pb.DrainWorkerRequest{WorkerId: "steady"})
			return err
		}},
		{"AdminService.ListFunctions", func(ctx context.Context) error {
			_, err := admin.ListFunctions(ctx, &pb.ListFunctionsRequest{})
			return err
		}},
		{"AdminService.GetFunctionLimits", func(ctx context.Context) error {
			_, err := admin.GetFunctionLimits(ctx, &pb.GetFunctionLimitsRequest{Function: "idle"})
			return err
		}},
		{"AdminService.SetFunctionLimits", func(ctx context.Context) error {
			_, err := admin.SetFunctionLimits(ctx, &pb.SetFunctionLimitsRequest{Function: "idle"})
			return err
		}},
		{"AdminService.UpdateFunctionLimits", func(ctx context.Context) error {
			_, err := admin.UpdateFunctionLimits(ctx, &pb.UpdateFunctionLimitsRequest{Function: "idle"})
			return err
		}},
		{"AdminService.ListKeys", func(ctx context.Context) error {
			_, err := admin.ListKeys(ctx, &pb.ListKeysRequest{Function: "idle"})
			return err
		}},
		{"AdminService.GetPool", func(ctx context.Context) error {
			_, err := admin.GetPool(ctx, &pb.GetPoolRequest{Function: "idle"})
			return err
		}},
		{"AdminService.ListProblems", func(ctx context.Context) error {
			_, err := admin.ListProblems(ctx, &pb.ListProblemsRequest{})
			return err
		}},
		{"AdminService.ListPoolProblems", func(ctx context.Context) error {
			_, err := admin.ListPoolProblems(ctx, &pb.ListPoolProblemsRequest{})
			return err
		}},
		{"AdminService.PauseFunction", func(ctx context.Context) error {
			_, err := admin.PauseFunction(ctx, &pb.PauseFunctionRequest{Function: "idle"})
			return err
		}},
		{"AdminService.ResumeFunction", func(ctx context.Context) error {
			_, err := admin.ResumeFunction(ctx, &pb.ResumeFunctionRequest{Function: "idle"})
			return err
		}},
		{"AdminService.CreateCheckpoint", func(ctx context.Context) error {
			_, err := admin.CreateCheckpoint(ctx, &pb.CreateCheckpointRequest{})
			return err
		}},
		{"AdminService.GetSettings", func(ctx context.Context) error {
			_, err := admin.GetSettings(ctx, &pb.GetSettingsRequest{})
			return err
		}},
		{"AdminService.ListNodes", func(ctx context.Context) error {
			_, err := admin.ListNodes(ctx, &pb.ListNodesRequest{})
			return err
		}},
		{"AdminService.ListTextPeers", func(ctx context.Context) error {
			_, err := admin.ListTextPeers(ctx, &pb.ListTextPeersRequest{})
			return err
		}},
		{"AdminService.ReportTextPeers", func(ctx context.Context) error {
			id := fmt.Sprint("adapter-", adapters.Add(1)) // a new ID, because an ID belongs to the first principal that uses it
			_, err := admin.ReportTextPeers(ctx, &pb.ReportTextPeersRequest{AdapterId: id, Run: "1"})
			return err
		}},
		{"AdminService.GetServerInfo", func(ctx context.Context) error {
			_, err := admin.GetServerInfo(ctx, &pb.GetServerInfoRequest{})
			return err
		}},
		{"PayloadService.PrepareUpload", func(ctx context.Context) error {
			_, err := payloads.PrepareUpload(ctx, &pb.PrepareUploadRequest{Function: "sum", Sha256: make([]byte, 32)})
			return err
		}},
		{"PayloadService.PrepareUpload, of a result", func(ctx context.Context) error {
			_, err := payloads.PrepareUpload(ctx, &pb.PrepareUploadRequest{Function: "sum", Sha256: make([]byte, 32), Result: true})
			return err
		}},
		{"PayloadService.CompleteUpload, of another principal", func(ctx context.Context) error {
			_, err := payloads.CompleteUpload(ctx, &pb.CompleteUploadRequest{Ref: "2026-12-24/t/x-0-y:0:" + strings.Repeat("00", 32) + ":"})
			return err
		}},
		{"PayloadService.PrepareDownload, of that task", func(ctx context.Context) error {
			_, err := payloads.PrepareDownload(ctx, &pb.PrepareDownloadRequest{TaskId: theirs})
			return err
		}},
		{"PayloadService.ListBlobs", func(ctx context.Context) error {
			_, err := payloads.ListBlobs(ctx, &pb.ListBlobsRequest{})
			return err
		}},
		{"PayloadService.CollectBlobs", func(ctx context.Context) error {
			_, err := payloads.CollectBlobs(ctx, &pb.CollectBlobsRequest{DryRun: true})
			return err
		}},
		{"grpc.health.v1.Health.Check", func(ctx context.Context) error {
			_, err := healthpb.NewHealthClient(w.conn).Check(ctx, &healthpb.HealthCheckRequest{})
			return err
		}},
		{"grpc.health.v1.Health.Watch", func(ctx context.Context) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			stream, err := healthpb.NewHealthClient(w.conn).Watch(ctx, &healthpb.HealthCheckRequest{})
			if err == nil {
				_, err = stream.Recv()
			}
			return err
		}},
		{"grpc.reflection.v1.ServerReflection", func(ctx context.Context) error {
			stream, err := reflectionpb.NewServerReflectionClient(w.conn).ServerReflectionInfo(ctx)
			if err != nil {
				return err
			}
			_ = stream.Send(&reflectionpb.ServerReflectionRequest{MessageRequest: &reflectionpb.ServerReflectionRequest_ListServices{}})
			_, err = stream.Recv()
			_ = stream.CloseSend()
			return err
		}},
		{"GET /metrics", func(ctx context.Context) error { return w.get(ctx, "/metrics") }},
		{"GET /debug/pprof/", func(ctx context.Context) error { return w.get(ctx, "/debug/pprof/") }},
		{"GET /console/workers", func(ctx context.Context) error { return w.console(ctx, http.MethodGet, "workers", "") }},
		{"GET /console/tasks", func(ctx context.Context) error { return w.console(ctx, http.MethodGet, "tasks", "") }},
		{"POST /console/functions/pause", func(ctx context.Context) error {
			return w.console(ctx, http.MethodPost, "functions/pause", "function=idle&to=resume")
		}},
		{"GET /console/workers, by cookie", w.byCookie("GET", "/console/workers", "same-origin")},
		{"GET /console/tasks/ID/payload, by cookie", w.byCookie("GET", "/console/tasks/"+theirs+"/payload", "same-origin")},
		{"POST /console/tasks/ID/cancel, by cookie", w.byCookie("POST", "/console/tasks/"+theirs+"/cancel", "same-origin")},
		{"POST /console/tasks/ID/cancel, by cookie from another site", w.byCookie("POST", "/console/tasks/"+theirs+"/cancel", "cross-site")},
		{"GET /v1/tasks, by cookie", w.byCookie("GET", "/v1/tasks", "same-origin")},
		{"GET /metrics, by cookie", w.byCookie("GET", "/metrics", "same-origin")},
		{"GET /healthz", func(ctx context.Context) error { return w.get(ctx, "/healthz") }},
		{"GET /readyz", func(ctx context.Context) error { return w.get(ctx, "/readyz") }},
	}
}

// register opens a Work stream, registers for a function, and disconnects.
func (w *town) register(ctx context.Context, function string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewWorkerServiceClient(w.conn).Work(ctx)
	if err != nil {
		return err
	}
	_ = stream.Send(&pb.WorkRequest{Register: &pb.Register{WorkerId: "passing", Slots: 1, Functions: []string{function}}})
	_, err = stream.Recv()
	return err
}

const textBoth = `  - {name: text, submit: ["*"], work: ["*"]}` + "\n"

// TestAccess_EachCall_MatchesDocumentation makes each call as each kind of caller and compares the results with
// the table in testdata/access.txt. If that changes, check the table of rights in docs/operate/auth.md.
func TestAccess_EachCall_MatchesDocumentation(t *testing.T) {
	w := newTown(t, textBoth)
	w.steady()
	about := map[string][]row{}
	for _, k := range kinds {
		about[k.name] = append(w.calls(w.theirs()), w.scheduleCalls()...)
	}
	named := map[string]bool{}
	for _, r := range about["nobody"] {
		call, _, _ := strings.Cut(r.name, ",") // details follow
		named[call] = true
	}
	for _, d := range []grpc.ServiceDesc{pb.TaskService_ServiceDesc, pb.WorkerService_ServiceDesc, pb.AdminService_ServiceDesc, pb.PayloadService_ServiceDesc, pb.ScheduleService_ServiceDesc} {
		service := strings.TrimPrefix(d.ServiceName, "reparto.v1.") + "."
		for _, m := range d.Methods {
			if !named[service+m.MethodName] {
				t.Errorf("%s%s is not asked by anybody", service, m.MethodName)
			}
		}
		for _, m := range d.Streams {
			if !named[service+m.StreamName] {
				t.Errorf("%s%s is not asked by anybody", service, m.StreamName)
			}
		}
	}
	var table accessTable
	for i, r := range about["nobody"] {
		var answers []string
		for _, k := range kinds {
			ctx, cancel := context.WithTimeout(w.as(k.name), testkit.Patience/2)
			answers = append(answers, cell(about[k.name][i].call(ctx)))
			cancel()
		}
		table.add(r.name, answers)
	}
	inDocument(t, accessTables, "access", table.String())
}

// steady starts a worker that serves sum until the test ends.
func (w *town) steady() {
	w.t.Helper()
	stream, _ := testkit.Register(w.as("worker"), w.t, w.conn, &pb.Register{WorkerId: "steady", Slots: 8, Functions: []string{"sum"}})
	var answers sync.WaitGroup
	answers.Go(func() { // until the balancer ends the stream
		for {
			frame, err := stream.Recv()
			if err != nil {
				return
			}
			for _, a := range frame.GetAssignTasks() {
				_ = stream.Send(&pb.WorkRequest{TaskResults: []*pb.TaskResult{{TaskId: a.TaskId, Attempt: a.Attempt, Token: a.Token}}})
			}
		}
	})
	w.t.Cleanup(answers.Wait)
}

// theirs enqueues and cancels a task as other, for a function without workers.
func (w *town) theirs() string {
	w.t.Helper()
	tasks := pb.NewTaskServiceClient(w.conn)
	resp, err := tasks.Enqueue(w.as("other"), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "images.resize", Payload: []byte("secret")}}})
	if err != nil || resp.Results[0].Error != nil {
		w.t.Fatal(err, resp)
	}
	id := resp.Results[0].TaskId
	if _, err := tasks.CancelTask(w.as("other"), &pb.CancelTaskRequest{TaskId: id}); err != nil {
		w.t.Fatal(err)
	}
	return id
}
