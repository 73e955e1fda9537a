package grpcport

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
)

// overlong is longer than any string that the contract allows. The balancer's payload
// limit is below it.
var overlong = strings.Repeat("x", 20_000)

// field is a string field of a message, with a function that makes it overlong.
type field struct {
	path string // such as "tasks.metadata[key]"
	set  func()
}

// stringsOf lists all string fields of a message and its nested messages. It creates
// missing messages; in lists it uses the first entry.
func stringsOf(m protoreflect.Message, prefix string) (all []field) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		path := prefix + string(f.Name())
		switch {
		case f.IsMap():
			value := protoreflect.ValueOfString(overlong)
			all = append(all,
				field{path + "[key]", func() { m.Mutable(f).Map().Set(value.MapKey(), protoreflect.ValueOfString("v")) }},
				field{path + "[value]", func() { m.Mutable(f).Map().Set(protoreflect.ValueOfString("k").MapKey(), value) }})
		case f.Kind() == protoreflect.StringKind && f.IsList():
			all = append(all, field{path, func() { m.Mutable(f).List().Append(protoreflect.ValueOfString(overlong)) }})
		case f.Kind() == protoreflect.StringKind:
			all = append(all, field{path, func() { m.Set(f, protoreflect.ValueOfString(overlong)) }})
		case f.Kind() != protoreflect.MessageKind || !strings.HasPrefix(string(f.Message().FullName()), "reparto."):
		case f.IsList():
			list := m.Mutable(f).List()
			if list.Len() == 0 {
				list.AppendMutable()
			}
			all = append(all, stringsOf(list.Get(0).Message(), path+".")...)
		default:
			all = append(all, stringsOf(m.Mutable(f).Message(), path+".")...)
		}
	}
	return all
}

// border sends requests to every method and returns the errors.
type border struct {
	h    *house
	send map[string]func(proto.Message) error // by method; a nil request is skipped
	base map[string]func() proto.Message      // creates a valid request
}

// unary adds a unary method to a border.
func unary[Q, A proto.Message](b *border, name string, call func(Q) (A, error), valid func() Q) {
	b.send[name] = func(m proto.Message) error { _, err := call(m.(Q)); return err }
	b.base[name] = func() proto.Message { return valid() }
}

func newBorder(t *testing.T) *border {
	h, _ := serveShelf(t, dispatch.Options{MaxPayload: 10_000})
	b := &border{h: h, send: map[string]func(proto.Message) error{}, base: map[string]func() proto.Message{}}
	b.addTasks()
	b.addAdmin()
	b.addLimits()
	b.addPayloads()
	b.addSchedules()
	b.send["Work"] = func(m proto.Message) error {
		w := h.openWork()
		w.Send(m.(*pb.WorkRequest))
		return w.End()
	}
	b.base["Work"] = func() proto.Message {
		return &pb.WorkRequest{Register: &pb.Register{Slots: 1, Functions: []string{"f"}, Running: []*pb.RunningTask{{TaskId: "t"}}}}
	}
	return b
}

// withCallback returns a task that is valid with all its nested messages.
func withCallback() *pb.EnqueueTask {
	return &pb.EnqueueTask{Function: "f", OnFinish: &pb.Callback{Function: "g"}}
}

func (b *border) addTasks() {
	h := b.h
	unary(b, "Submit", func(r *pb.SubmitRequest) (*pb.SubmitResponse, error) { return h.tasks.Submit(h.ctx, r) },
		func() *pb.SubmitRequest { return &pb.SubmitRequest{Function: "f"} })
	unary(b, "StreamCall", func(r *pb.SubmitRequest) (*pb.StreamCallResponse, error) {
		stream, err := h.tasks.StreamCall(h.ctx, r)
		if err != nil {
			return nil, err
		}
		return stream.Recv()
	}, func() *pb.SubmitRequest { return &pb.SubmitRequest{Function: "f"} })
	b.base["SubmitStream"] = func() proto.Message {
		return &pb.SubmitStreamRequest{Tasks: []*pb.StreamTask{{Number: 1, Function: "f"}}}
	}
	b.send["SubmitStream"] = func(m proto.Message) error {
		c := h.client()
		defer c.cancel()
		c.send(m.(*pb.SubmitStreamRequest))
		return inFrame(c.outcome(1))
	}
	unary(b, "Enqueue", func(r *pb.EnqueueRequest) (*pb.EnqueueResponse, error) {
		resp, err := h.tasks.Enqueue(h.ctx, r)
		if err == nil {
			err = inFrame(resp.Results[0])
		}
		return resp, err
	}, func() *pb.EnqueueRequest { return &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{withCallback()}} })
	unary(b, "EnqueueStream", func(r *pb.EnqueueStreamRequest) (*pb.EnqueueStreamResponse, error) {
		resp, err := h.enqueueStream(r.Tasks).Recv()
		if err == nil {
			err = inFrame(resp.Results[0])
		}
		return resp, err
	}, func() *pb.EnqueueStreamRequest {
		return &pb.EnqueueStreamRequest{Tasks: []*pb.EnqueueTask{withCallback()}}
	})
	unary(b, "GetTask", func(r *pb.GetTaskRequest) (*pb.GetTaskResponse, error) { return h.tasks.GetTask(h.ctx, r) },
		func() *pb.GetTaskRequest { return &pb.GetTaskRequest{} })
	unary(b, "WaitTask", func(r *pb.WaitTaskRequest) (*pb.WaitTaskResponse, error) { return h.tasks.WaitTask(h.ctx, r) },
		func() *pb.WaitTaskRequest { return &pb.WaitTaskRequest{} })
	unary(b, "ListTasks", func(r *pb.ListTasksRequest) (*pb.ListTasksResponse, error) { return h.tasks.ListTasks(h.ctx, r) },
		func() *pb.ListTasksRequest { return &pb.ListTasksRequest{} })
	unary(b, "SendSignal", func(r *pb.SendSignalRequest) (*pb.SendSignalResponse, error) { return h.tasks.SendSignal(h.ctx, r) },
		func() *pb.SendSignalRequest { return &pb.SendSignalRequest{TaskId: "t", Name: "message"} })
	unary(b, "AnswerTask", func(r *pb.AnswerTaskRequest) (*pb.AnswerTaskResponse, error) { return h.tasks.AnswerTask(h.ctx, r) },
		func() *pb.AnswerTaskRequest {
			return &pb.AnswerTaskRequest{TaskId: "t", Failure: &pb.Failure{Reason: "NO"}}
		})
	unary(b, "CancelTask", func(r *pb.CancelTaskRequest) (*pb.CancelTaskResponse, error) { return h.tasks.CancelTask(h.ctx, r) },
		func() *pb.CancelTaskRequest { return &pb.CancelTaskRequest{} })
	unary(b, "RepairTask",
		func(r *pb.RepairTaskRequest) (*pb.RepairTaskResponse, error) { return h.tasks.RepairTask(h.ctx, r) },
		func() *pb.RepairTaskRequest { return &pb.RepairTaskRequest{Retry: &pb.RetryTaskRequest{}} })
	unary(b, "RetryTask", func(r *pb.RetryTaskRequest) (*pb.RetryTaskResponse, error) { return h.tasks.RetryTask(h.ctx, r) },
		func() *pb.RetryTaskRequest { return &pb.RetryTaskRequest{} })
	unary(b, "DeleteTask", func(r *pb.DeleteTaskRequest) (*pb.DeleteTaskResponse, error) { return h.tasks.DeleteTask(h.ctx, r) },
		func() *pb.DeleteTaskRequest { return &pb.DeleteTaskRequest{} })
	unary(b, "ExplainTask", func(r *pb.ExplainTaskRequest) (*pb.ExplainTaskResponse, error) { return h.tasks.ExplainTask(h.ctx, r) },
		func() *pb.ExplainTaskRequest { return &pb.ExplainTaskRequest{} })
	unary(b, "RunTask", func(r *pb.RunTaskRequest) (*pb.RunTaskResponse, error) { return h.tasks.RunTask(h.ctx, r) },
		func() *pb.RunTaskRequest { return &pb.RunTaskRequest{Task: withCallback()} })
	unary(b, "CancelTasks", func(r *pb.CancelTasksRequest) (*pb.CancelTasksResponse, error) { return h.tasks.CancelTasks(h.ctx, r) },
		func() *pb.CancelTasksRequest { return &pb.CancelTasksRequest{Filter: &pb.TaskFilter{Function: "f"}} })
	unary(b, "RescheduleTask", func(r *pb.RescheduleTaskRequest) (*pb.RescheduleTaskResponse, error) {
		return h.tasks.RescheduleTask(h.ctx, r)
	},
		func() *pb.RescheduleTaskRequest { return &pb.RescheduleTaskRequest{} })
	unary(b, "RescheduleTasks", func(r *pb.RescheduleTasksRequest) (*pb.RescheduleTasksResponse, error) {
		return h.tasks.RescheduleTasks(h.ctx, r)
	},
		func() *pb.RescheduleTasksRequest {
			return &pb.RescheduleTasksRequest{Filter: &pb.TaskFilter{Function: "f"}}
		})
	unary(b, "RetryTasks", func(r *pb.RetryTasksRequest) (*pb.RetryTasksResponse, error) { return h.tasks.RetryTasks(h.ctx, r) },
		func() *pb.RetryTasksRequest { return &pb.RetryTasksRequest{Filter: &pb.TaskFilter{Function: "f"}} })
	unary(b, "DeleteTasks", func(r *pb.DeleteTasksRequest) (*pb.DeleteTasksResponse, error) { return h.tasks.DeleteTasks(h.ctx, r) },
		func() *pb.DeleteTasksRequest { return &pb.DeleteTasksRequest{Filter: &pb.TaskFilter{Function: "f"}} })
	unary(b, "ListFailureReasons", func(r *pb.ListFailureReasonsRequest) (*pb.ListFailureReasonsResponse, error) {
		return h.tasks.ListFailureReasons(h.ctx, r)
	}, func() *pb.ListFailureReasonsRequest { return &pb.ListFailureReasonsRequest{} })
	unary(b, "WatchTasks", func(r *pb.WatchTasksRequest) (*pb.WatchTasksResponse, error) {
		stream, err := h.tasks.WatchTasks(h.ctx, r)
		if err != nil {
			return nil, err
		}
		return stream.Recv()
	}, func() *pb.WatchTasksRequest { return &pb.WatchTasksRequest{} })
	unary(b, "ReadOutput", func(r *pb.ReadOutputRequest) (*pb.ReadOutputResponse, error) {
		stream, err := h.tasks.ReadOutput(h.ctx, r)
		if err != nil {
			return nil, err
		}
		return stream.Recv()
	}, func() *pb.ReadOutputRequest { return &pb.ReadOutputRequest{TaskId: "a"} })
}

func (b *border) addLimits() {
	h := b.h
	unary(b, "SetFunctionLimits", func(r *pb.SetFunctionLimitsRequest) (*pb.SetFunctionLimitsResponse, error) {
		return h.admin.SetFunctionLimits(h.ctx, r)
	}, func() *pb.SetFunctionLimitsRequest { return &pb.SetFunctionLimitsRequest{Function: "f"} })
	unary(b, "UpdateFunctionLimits", func(r *pb.UpdateFunctionLimitsRequest) (*pb.UpdateFunctionLimitsResponse, error) {
		return h.admin.UpdateFunctionLimits(h.ctx, r)
	}, func() *pb.UpdateFunctionLimitsRequest { return &pb.UpdateFunctionLimitsRequest{Function: "f"} })
	unary(b, "GetFunctionLimits", func(r *pb.GetFunctionLimitsRequest) (*pb.GetFunctionLimitsResponse, error) {
		return h.admin.GetFunctionLimits(h.ctx, r)
	}, func() *pb.GetFunctionLimitsRequest { return &pb.GetFunctionLimitsRequest{} })
	unary(b, "ListKeys", func(r *pb.ListKeysRequest) (*pb.ListKeysResponse, error) { return h.admin.ListKeys(h.ctx, r) },
		func() *pb.ListKeysRequest { return &pb.ListKeysRequest{Function: "f"} })
	unary(b, "GetPool", func(r *pb.GetPoolRequest) (*pb.GetPoolResponse, error) { return h.admin.GetPool(h.ctx, r) },
		func() *pb.GetPoolRequest { return &pb.GetPoolRequest{Function: "f"} })
	unary(b, "ListProblems", func(r *pb.ListProblemsRequest) (*pb.ListProblemsResponse, error) {
		return h.admin.ListProblems(h.ctx, r)
	}, func() *pb.ListProblemsRequest { return &pb.ListProblemsRequest{} })
	unary(b, "ListPoolProblems", func(r *pb.ListPoolProblemsRequest) (*pb.ListPoolProblemsResponse, error) {
		return h.admin.ListPoolProblems(h.ctx, r)
	}, func() *pb.ListPoolProblemsRequest { return &pb.ListPoolProblemsRequest{} })
}

func (b *border) addPayloads() {
	h, payloads := b.h, pb.NewPayloadServiceClient(b.h.conn)
	unary(b, "PrepareUpload", func(r *pb.PrepareUploadRequest) (*pb.PrepareUploadResponse, error) {
		return payloads.PrepareUpload(h.ctx, r)
	}, func() *pb.PrepareUploadRequest {
		return &pb.PrepareUploadRequest{Function: "f", Sha256: make([]byte, 32)}
	})
	unary(b, "CompleteUpload", func(r *pb.CompleteUploadRequest) (*pb.CompleteUploadResponse, error) {
		return payloads.CompleteUpload(h.ctx, r)
	}, func() *pb.CompleteUploadRequest { return &pb.CompleteUploadRequest{} })
	unary(b, "PrepareDownload", func(r *pb.PrepareDownloadRequest) (*pb.PrepareDownloadResponse, error) {
		return payloads.PrepareDownload(h.ctx, r)
	}, func() *pb.PrepareDownloadRequest { return &pb.PrepareDownloadRequest{} })
	unary(b, "ListBlobs", func(r *pb.ListBlobsRequest) (*pb.ListBlobsResponse, error) { return payloads.ListBlobs(h.ctx, r) },
		func() *pb.ListBlobsRequest { return &pb.ListBlobsRequest{} })
	unary(b, "CollectBlobs", func(r *pb.CollectBlobsRequest) (*pb.CollectBlobsResponse, error) {
		return payloads.CollectBlobs(h.ctx, r)
	}, func() *pb.CollectBlobsRequest { return &pb.CollectBlobsRequest{} })
}

func (b *border) addAdmin() {
	h := b.h
	unary(b, "ListWorkers", func(r *pb.ListWorkersRequest) (*pb.ListWorkersResponse, error) { return h.admin.ListWorkers(h.ctx, r) },
		func() *pb.ListWorkersRequest { return &pb.ListWorkersRequest{} })
	unary(b, "ListFunctions", func(r *pb.ListFunctionsRequest) (*pb.ListFunctionsResponse, error) {
		return h.admin.ListFunctions(h.ctx, r)
	},
		func() *pb.ListFunctionsRequest { return &pb.ListFunctionsRequest{} })
	unary(b, "GetServerInfo", func(r *pb.GetServerInfoRequest) (*pb.GetServerInfoResponse, error) {
		return h.admin.GetServerInfo(h.ctx, r)
	},
		func() *pb.GetServerInfoRequest { return &pb.GetServerInfoRequest{} })
	unary(b, "PauseFunction", func(r *pb.PauseFunctionRequest) (*pb.PauseFunctionResponse, error) {
		return h.admin.PauseFunction(h.ctx, r)
	},
		func() *pb.PauseFunctionRequest { return &pb.PauseFunctionRequest{} })
	unary(b, "ResumeFunction", func(r *pb.ResumeFunctionRequest) (*pb.ResumeFunctionResponse, error) {
		return h.admin.ResumeFunction(h.ctx, r)
	},
		func() *pb.ResumeFunctionRequest { return &pb.ResumeFunctionRequest{} })
	unary(b, "CreateCheckpoint", func(r *pb.CreateCheckpointRequest) (*pb.CreateCheckpointResponse, error) {
		return h.admin.CreateCheckpoint(h.ctx, r)
	}, func() *pb.CreateCheckpointRequest { return &pb.CreateCheckpointRequest{} })
	unary(b, "GetSettings", func(r *pb.GetSettingsRequest) (*pb.GetSettingsResponse, error) { return h.admin.GetSettings(h.ctx, r) },
		func() *pb.GetSettingsRequest { return &pb.GetSettingsRequest{} })
	unary(b, "DrainWorker", func(r *pb.DrainWorkerRequest) (*pb.DrainWorkerResponse, error) { return h.admin.DrainWorker(h.ctx, r) },
		func() *pb.DrainWorkerRequest { return &pb.DrainWorkerRequest{} })
	unary(b, "CreateCheckpoint", func(r *pb.CreateCheckpointRequest) (*pb.CreateCheckpointResponse, error) {
		return h.admin.CreateCheckpoint(h.ctx, r)
	},
		func() *pb.CreateCheckpointRequest { return &pb.CreateCheckpointRequest{} })
	unary(b, "ListNodes", func(r *pb.ListNodesRequest) (*pb.ListNodesResponse, error) { return h.admin.ListNodes(h.ctx, r) },
		func() *pb.ListNodesRequest { return &pb.ListNodesRequest{} })
	unary(b, "ListTextPeers", func(r *pb.ListTextPeersRequest) (*pb.ListTextPeersResponse, error) {
		return h.admin.ListTextPeers(h.ctx, r)
	},
		func() *pb.ListTextPeersRequest { return &pb.ListTextPeersRequest{} })
	unary(b, "ReportTextPeers", func(r *pb.ReportTextPeersRequest) (*pb.ReportTextPeersResponse, error) {
		return h.admin.ReportTextPeers(h.ctx, r)
	}, func() *pb.ReportTextPeersRequest {
		return &pb.ReportTextPeersRequest{AdapterId: "a", Run: "r", TextPeers: []*pb.TextPeer{
			{Kind: pb.TextPeerKind_TEXT_PEER_KIND_CLIENT, Address: "127.0.0.1", Port: "0.0.0.0:8888"},
		}}
	})
}

// inFrame returns the error in a response, which must not contain the overlong string.
func inFrame(m interface {
	proto.Message
	GetError() *pb.Error
}) error {
	if size := proto.Size(m); size >= len(overlong) {
		return fmt.Errorf("the answer has %d bytes", size)
	}
	e := m.GetError()
	if e == nil {
		return nil
	}
	field := strings.Replace(strings.ToLower(e.GetReason()), "on_finish_", "on_finish.", 1)
	st, err := status.New(codes.Code(e.GetCode()), e.GetMessage()).WithDetails(
		&errdetails.BadRequest{FieldViolations: []*errdetails.BadRequest_FieldViolation{{Field: field}}})
	if err != nil {
		return err
	}
	return st.Err()
}

// TestStrings_OverlongInAnyRequest_AreRefused: each string that a peer sends has a
// maximum length. A new field needs a check at the border, or an entry here if the
// balancer does not keep it.
func TestStrings_OverlongInAnyRequest_AreRefused(t *testing.T) {
	b := newBorder(t)
	ignored := []string{"ReportTextPeers text_peers.adapter_id"}
	elsewhere := []string{"Work task_results", "Work progress", "Work running_steps"} // covered by the next test
	elsewhere = append(elsewhere, "Work output")                                      // see TestOutput_OverlongTexts_AreCut
	elsewhere = append(elsewhere, "Work saves")                                       // see TestStrings_OverlongInASave_AreRefused
	elsewhere = append(elsewhere, "AnswerTask failure")                               // cut by the same function as the failure of a worker
	elsewhere = append(elsewhere, "UpdateFunctionLimits remove")                      // only the names of limits are accepted
	elsewhere = append(elsewhere, notKeptOfSchedules...)
	seen := 0
	for _, file := range []protoreflect.FileDescriptor{pb.File_reparto_v1_task_proto, pb.File_reparto_v1_worker_proto, pb.File_reparto_v1_admin_proto, pb.File_reparto_v1_payload_proto, pb.File_reparto_v1_schedule_proto} {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				method := string(methods.Get(j).Name())
				if b.base[method] == nil {
					t.Errorf("no request of %s: add it here", method)
					continue
				}
				for n := range stringsOf(b.base[method]().ProtoReflect(), "") {
					m := b.base[method]()
					f := stringsOf(proto.Clone(m).ProtoReflect(), "")[n]
					name := method + " " + f.path
					if slices.ContainsFunc(elsewhere, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
						continue
					}
					seen++
					b.refuses(t, name, m, n, slices.Contains(ignored, name))
				}
			}
		}
	}
	if seen < 30 {
		t.Errorf("only %d strings were found", seen)
	}
	listed, err := b.h.admin.ListTextPeers(b.h.ctx, &pb.ListTextPeersRequest{})
	if size := proto.Size(listed); err != nil || len(listed.TextPeers) != 1 || size >= len(overlong) {
		t.Errorf("text peers of %d bytes, %v", size, err)
	}
}

// refuses makes the nth string of a request overlong and sends it.
func (b *border) refuses(t *testing.T, name string, m proto.Message, n int, ignored bool) {
	t.Helper()
	method, path, _ := strings.Cut(name, " ")
	all := stringsOf(m.ProtoReflect(), "")
	all[n].set()
	if w, ok := m.(*pb.WorkRequest); ok { // a first frame contains only the registration
		w.TaskResults, w.Progress, w.Output, w.Heartbeat, w.Drain, w.Saves = nil, nil, nil, nil, nil, nil
		w.RunningSteps = nil
	}
	if put, ok := m.(*pb.PutScheduleRequest); ok && !strings.Contains(path, ".after.") { // a schedule's task can't wait for others
		put.Schedule.Task.After = nil
	}
	err := b.send[method](m)
	if ignored && err == nil {
		return
	}
	st := status.Convert(err)
	if st.Code() != codes.InvalidArgument || len(st.Message()) > 1000 {
		t.Errorf("%s: %.200v, want INVALID_ARGUMENT in a few words", name, err)
		return
	}
	for _, d := range st.Details() {
		if bad, ok := d.(*errdetails.BadRequest); ok {
			field := bad.FieldViolations[0].Field
			field = field[strings.LastIndex(field, ".")+1:]
			if strings.HasSuffix(path, "text") {
				path += " payload result value"
			}
			if !strings.Contains(path, strings.TrimSuffix(field, "_too_large")) {
				t.Errorf("%s was refused for %s: %v", name, field, err)
			}
			return
		}
	}
	t.Errorf("%s: %v names no field", name, err)
}

// TestStrings_OverlongFromAWorker_AreCut: strings of task results are cut, because
// refusing them would break the stream and interrupt the worker's other tasks.
func TestStrings_OverlongFromAWorker_AreCut(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	base := func() *pb.WorkRequest {
		return &pb.WorkRequest{TaskResults: []*pb.TaskResult{{Failure: &pb.Failure{}}}, Progress: []*pb.Progress{{}}}
	}
	seen := 0
	for n, f := range stringsOf(base().ProtoReflect(), "") {
		if strings.HasPrefix(f.path, "register.") || strings.HasPrefix(f.path, "saves.") {
			continue
		}
		seen++
		t.Run(f.path, func(t *testing.T) {
			function := fmt.Sprint("f", n)
			w := h.worker(fmt.Sprint("w", n), 1, function)
			got := submitting(h, &pb.SubmitRequest{Function: function, MaxAttempts: 1})
			a := w.Task()
			m := base()
			stringsOf(m.ProtoReflect(), "")[n].set()
			m.Register, m.Heartbeat, m.Drain, m.Saves = nil, nil, nil, nil
			r := m.TaskResults[0]
			r.Attempt, r.Token, m.Progress[0].Token = a.Attempt, a.Token, a.Token
			if strings.HasPrefix(f.path, "progress") {
				w.Send(&pb.WorkRequest{Progress: m.Progress})
				testkit.Eventually(h.t, "the progress is shown", func() bool {
					list, err := h.admin.ListWorkers(h.ctx, &pb.ListWorkersRequest{Function: function})
					if err != nil || proto.Size(list) >= len(overlong) {
						t.Fatalf("a list of %d bytes, %v", proto.Size(list), err)
					}
					return len(list.Workers[0].Running[0].ProgressMessage) == maxProgressMessage
				})
			}
			w.Send(m)
			if o := <-got; o.err != nil || o.resp.Failure == nil || proto.Size(o.resp) >= len(overlong) {
				t.Errorf("outcome %.300v, %v", o.resp, o.err)
			}
		})
	}
	if seen != 25 {
		t.Errorf("%d strings, want 25: look whether the new one is cut", seen)
	}
}

func TestStrings_OverlongInASave_AreRefused(t *testing.T) {
	h := serve(t, dispatch.Options{Store: memory.New(), MaxPayload: 10_000}, api.Options{})
	if _, err := h.tasks.Enqueue(h.ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "run"}, {Function: "f", TaskId: "first"}}}); err != nil {
		t.Fatal(err)
	}
	stream, _ := testkit.Register(h.ctx, t, h.conn, &pb.Register{Functions: []string{"run"}, Slots: 1, Saves: true})
	next := func() *pb.WorkResponse {
		for {
			frame, err := stream.Recv()
			if err != nil {
				t.Fatal(err)
			}
			if len(frame.AssignTasks)+len(frame.Saved) > 0 {
				return frame
			}
		}
	}
	token := next().AssignTasks[0].Token
	base := func(n int) *pb.Save {
		name := fmt.Sprint("child", n)
		child := &pb.EnqueueTask{Function: "f", OnFinish: &pb.Callback{Function: "f"}, After: &pb.After{TaskIds: []string{"first"}}}
		return &pb.Save{Token: token, Steps: []*pb.Step{{Name: "step"}}, Children: []*pb.Child{{Name: name, Task: child}}, Wait: &pb.Suspend{Children: []string{name}}}
	}
	refused := func(save *pb.Save) bool {
		if err := stream.Send(&pb.WorkRequest{Saves: []*pb.Save{save}}); err != nil {
			t.Fatal(err)
		}
		got := next().Saved[0]
		return proto.Size(got) < 2000 && (got.Error != nil || got.Children[0].Error != nil)
	}
	if refused(base(-1)) {
		t.Fatal("the valid save is refused")
	}
	for n, f := range stringsOf(base(0).ProtoReflect(), "") {
		save := base(n)
		stringsOf(save.ProtoReflect(), "")[n].set()
		if strings.HasPrefix(f.path, "poll.") || strings.HasPrefix(f.path, "begin_again.") || f.path == "receive.timeout" {
			continue // these names are only looked up
		}
		save.Poll, save.BeginAgain = nil, nil
		if r := save.Receive; strings.HasPrefix(f.path, "receive.") { // it goes alone
			r.Name, r.Signal, r.OrNone = cmp.Or(r.Name, "take"), cmp.Or(r.Signal, "message"), true
			save.Children, save.Wait = nil, nil
		} else {
			save.Receive = nil
		}
		// A traceparent is ignored unless it is valid, and the errors of steps are cut.
		isCut := strings.HasPrefix(f.path, "failed_steps.") || strings.HasPrefix(f.path, "wait.error_")
		if !refused(save) && f.path != "traceparent" && !isCut {
			t.Errorf("%s was not refused in a few words", f.path)
		}
	}
}

func TestOutput_OverlongTexts_AreCut(t *testing.T) {
	long := strings.Repeat("x", 1<<20)
	line := itemFromWire(&pb.OutputItem{Content: &pb.OutputItem_Log{Log: long}})
	progress := itemFromWire(&pb.OutputItem{Content: &pb.OutputItem_Progress{Progress: &pb.TaskProgress{Message: long}}})
	if _, message := progress.Progress(); len(line.Body) != 16<<10 || len(message) != maxProgressMessage {
		t.Errorf("the line has %d bytes, and the message %d", len(line.Body), len(message))
	}
}
