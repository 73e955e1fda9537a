package client

import (
	"context"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	pb "reparto/gen/reparto/v1"
)

// The answers of balancers of three versions to GetServerInfo.
var (
	firstRelease  = &pb.GetServerInfoResponse{}
	secondRelease = &pb.GetServerInfoResponse{ContractVersions: []string{"reparto.v1"}}
	keysOnly      = &pb.GetServerInfoResponse{ContractVersions: []string{"reparto.v1"}, Features: []string{"keys", "of-a-later-version"}}
)

// versioned is a balancer with Enqueue, ListTasks and GetServerInfo, whose version can change.
type versioned struct {
	*Client

	mu       sync.Mutex
	info     *pb.GetServerInfoResponse
	listener *bufconn.Listener
	server   *grpc.Server
	asked    int
	stored   []string
}

func startVersioned(t *testing.T, info *pb.GetServerInfoResponse) *versioned {
	t.Helper()
	v := &versioned{}
	v.start(info)
	conn, err := grpc.NewClient("passthrough:///versioned", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			v.mu.Lock()
			defer v.mu.Unlock()
			return v.listener.DialContext(ctx)
		}))
	if err != nil {
		t.Fatal(err)
	}
	v.Client = New(conn)
	t.Cleanup(func() {
		v.Close()
		conn.Close()
		v.server.Stop()
	})
	return v
}

func (v *versioned) start(info *pb.GetServerInfoResponse) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.info, v.listener, v.server = info, bufconn.Listen(1<<20), grpc.NewServer()
	tasks := pb.TaskService_ServiceDesc
	tasks.Streams = nil
	tasks.Methods = slices.DeleteFunc(slices.Clone(tasks.Methods), func(m grpc.MethodDesc) bool {
		return m.MethodName != "Enqueue" && m.MethodName != "ListTasks"
	})
	v.server.RegisterService(&tasks, versionedTasks{v: v})
	pb.RegisterAdminServiceServer(v.server, versionedAdmin{v: v})
	go func(s *grpc.Server, l net.Listener) { _ = s.Serve(l) }(v.server, v.listener)
}

func (v *versioned) seen() (asked int, stored string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.asked, strings.Join(v.stored, " ")
}

type versionedAdmin struct {
	pb.UnimplementedAdminServiceServer
	v *versioned
}

func (a versionedAdmin) GetServerInfo(context.Context, *pb.GetServerInfoRequest) (*pb.GetServerInfoResponse, error) {
	a.v.mu.Lock()
	defer a.v.mu.Unlock()
	a.v.asked++
	return a.v.info, nil
}

type versionedTasks struct {
	pb.UnimplementedTaskServiceServer
	v *versioned
}

func (s versionedTasks) Enqueue(_ context.Context, req *pb.EnqueueRequest) (*pb.EnqueueResponse, error) {
	s.v.mu.Lock()
	defer s.v.mu.Unlock()
	resp := &pb.EnqueueResponse{}
	for _, t := range req.GetTasks() {
		s.v.stored = append(s.v.stored, t.GetTaskId())
		resp.Results = append(resp.Results, &pb.Enqueued{TaskId: t.GetTaskId()})
	}
	return resp, nil
}

func (versionedTasks) ListTasks(context.Context, *pb.ListTasksRequest) (*pb.ListTasksResponse, error) {
	return &pb.ListTasksResponse{}, nil
}

func wantMissing(t *testing.T, err error, key, name string) {
	t.Helper()
	if e := wantError(t, err, "FEATURE_MISSING"); e.Code != codes.Unimplemented || e.Metadata[key] != name || !strings.Contains(e.Message, "update the balancer") {
		t.Fatalf("%+v; want the %s %s", e, key, name)
	}
}

func TestEnqueueAll_BalancerLacksAFeature_RefusesOnlyItsTasks(t *testing.T) {
	for name, c := range map[string]struct {
		info   *pb.GetServerInfoResponse
		stored string
	}{
		"first release":  {firstRelease, "plain"},
		"second release": {secondRelease, "key plain callback"},
		"announced":      {keysOnly, "key plain"},
	} {
		t.Run(name, func(t *testing.T) {
			v := startVersioned(t, c.info)
			results := v.EnqueueAll(t.Context(), []DurableTask{
				{ID: "key", Function: "f", Key: "k"}, {ID: "plain", Function: "f"}, {ID: "callback", Function: "f", OnFinish: Callback{Function: "g"}},
			})
			for _, r := range results {
				if !strings.Contains(c.stored, r.ID) {
					wantMissing(t, r.Err, "feature", r.ID+"s")
				} else if r.Err != nil {
					t.Errorf("%s: %v", r.ID, r.Err)
				}
			}
			if _, stored := v.seen(); stored != c.stored {
				t.Fatalf("the balancer got %q; want %q", stored, c.stored)
			}
		})
	}
}

func TestEnqueue_ManyTasks_AsksForFeaturesOnceIfAtAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := startVersioned(t, secondRelease)
		for want, key := range []string{"", "k"} {
			for range 10 {
				if _, err := v.Enqueue(t.Context(), DurableTask{Function: "f", Key: key}); err != nil {
					t.Fatal(err)
				}
			}
			if asked, _ := v.seen(); asked != want {
				t.Fatalf("with the key %q it asked %d times; want %d", key, asked, want)
			}
		}
	})
}

func TestEnqueue_BalancerIsReplacedByAnOlderOne_Refuses(t *testing.T) {
	for name, replace := range map[string]func(*testing.T, *versioned){
		"restart": func(t *testing.T, v *versioned) {
			v.server.Stop()
			synctest.Wait()
			v.start(firstRelease)
			for _, err := range v.List(t.Context(), Filter{}) { // the connection is ready again
				t.Fatal(err)
			}
		},
		"behind a proxy": func(_ *testing.T, v *versioned) {
			v.mu.Lock()
			v.info = firstRelease
			v.mu.Unlock()
			time.Sleep(featuresLife)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := startVersioned(t, secondRelease)
				if _, err := v.Enqueue(t.Context(), DurableTask{Function: "f", Key: "k"}); err != nil {
					t.Fatal(err)
				}
				replace(t, v)
				_, err := v.Enqueue(t.Context(), DurableTask{Function: "f", Key: "k"})
				wantMissing(t, err, "feature", "keys")
			})
		})
	}
}

func TestList_FirstRelease_RefusesOnlyNewerFilters(t *testing.T) {
	v := startVersioned(t, firstRelease)
	list := func(f Filter) error {
		for _, err := range v.List(t.Context(), f) {
			return err
		}
		return nil
	}
	if err := list(Filter{State: Failed, Function: "f"}); err != nil {
		t.Fatal(err)
	}
	for _, f := range []Filter{
		{Owner: "o"}, {WorkerID: "w"}, {Reason: "R"}, {State: Failed, IDPrefix: "p"}, {From: time.Now()}, {Before: time.Now()}, {Metadata: map[string]string{"k": "v"}},
	} {
		wantMissing(t, list(f), "feature", "task-filters")
	}
}

func TestCall_UnknownToTheBalancer_NamesTheRemedy(t *testing.T) {
	v := startVersioned(t, firstRelease)
	_, err := v.Run(t.Context(), DurableTask{Function: "f"})
	wantMissing(t, err, "method", pb.TaskService_RunTask_FullMethodName)
	err = v.Invoke(t.Context(), pb.ScheduleService_ListSchedules_FullMethodName, &pb.ListSchedulesRequest{}, &pb.ListSchedulesResponse{})
	wantMissing(t, err, "method", pb.ScheduleService_ListSchedules_FullMethodName)
	for _, err = range v.Watch(t.Context(), Watched{}) {
	}
	wantMissing(t, err, "method", pb.TaskService_WatchTasks_FullMethodName)
}

func TestSubmit_NextStreamIsOfAnOlderBalancer_RefusesTheOption(t *testing.T) {
	b := newBalancer(t)
	b.limits.Features = []string{"keys"}
	c := newTestClient(t, b)
	lingering := wait(t, submitting(t.Context(), c, Task{Function: "f", Linger: time.Second}))
	wantMissing(t, lingering.err, "feature", "linger")

	done := submitting(t.Context(), c, Task{Function: "f", Key: "k", Idempotent: true})
	if sent := b.stream().tasks(1)[0]; sent.Key != "k" {
		t.Fatal(sent)
	}
	b.down()
	b.limits = &pb.ClientLimits{}
	b.up()
	wantMissing(t, wait(t, done).err, "feature", "keys")
}

// harmless are the fields of requests that an older balancer may ignore, with the reason.
var harmless = map[protoreflect.FullName]string{
	"reparto.v1.Register.run_id":  "it only protects a session",
	"reparto.v1.Register.attempt": "it only protects a session",
	"reparto.v1.Heartbeat.probe":  "without an answer, the worker waits for a later frame",

	"reparto.v1.TaskResult.steps_overlapped": "it only adds a warning to a plan",
	"reparto.v1.Register.no_prefetch":        "it only serves a diagnosis",
	"reparto.v1.Register.stops_elsewhere":    "it only announces what the worker knows",
	"reparto.v1.EnqueueRequest.shared":       "the tasks are then stored as before",
	"reparto.v1.EnqueueStreamRequest.shared": "the tasks are then stored as before",

	"reparto.v1.GetTaskRequest.steps": "its tasks have none", "reparto.v1.ListTasksRequest.previews": "the same tasks are listed",
	"reparto.v1.Register.saves": ability, "reparto.v1.WorkRequest.saves": "only sent if the balancer asks", "reparto.v1.TaskResult.suspend": "it follows a save",

	"reparto.v1.Save.journal": journals, "reparto.v1.TaskResult.journal": journals, "reparto.v1.TaskResult.replaces_journal": journals,

	"reparto.v1.Step.received":  "only the balancer sends it",
	"reparto.v1.Register.pages": ability, "reparto.v1.Save.page": "it follows a next_page",

	"reparto.v1.Register.repeats":          ability,
	"reparto.v1.Register.forwards":         "the worker leaves a balancer without the feature",
	"reparto.v1.Suspend.error_type":        "it is only shown to people",
	"reparto.v1.Suspend.error_message":     "it is only shown to people",
	"reparto.v1.Save.handles_children":     "a retry then runs the child again, as it did",
	"reparto.v1.Save.wait_has_timeout":     "the timeout of a large run may then be late, as it was",
	"reparto.v1.GetTaskRequest.value_of":   "the first values are returned, as they were",
	"reparto.v1.Save.failed_steps":         "it is only shown to people",
	"reparto.v1.TaskResult.failed_steps":   "it is only shown to people",
	"reparto.v1.TaskResult.repeated_steps": "it is only shown to people",

	"reparto.v1.Receive.signals": acknowledged, "reparto.v1.Suspend.signals": acknowledged,
	"reparto.v1.Save.begin_again": acknowledged,

	// In a child. For the calls of a client, durableNeeds has them.
	"reparto.v1.EnqueueTask.unique": acknowledged, "reparto.v1.EnqueueTask.unique_until_start": acknowledged,

	"reparto.v1.Save.poll":       "without an answer, waits return in any order, as they did",
	"reparto.v1.Receive.timeout": "a late signal is then taken, as it was",
	"reparto.v1.Step.end_us":     "only the balancer sends it",

	"reparto.v1.Save.receive": acknowledged, "reparto.v1.Suspend.signal": acknowledged,
	"reparto.v1.Child.on_abort": acknowledged, "reparto.v1.Child.omit_result": acknowledged,
	"reparto.v1.Save.traceparent":          "the run then has several traces",
	"reparto.v1.WorkRequest.running_steps": "it is only shown",
	"reparto.v1.Failure.step":              "the failure is complete without it",
	"reparto.v1.OutputItem.step":           "readers get the items as before", "reparto.v1.OutputItem.begins": "as step",

	"reparto.v1.StreamTask.key": "Task.needs has it", "reparto.v1.StreamTask.linger_ms": "Task.needs has it",
	"reparto.v1.GetTaskRequest.view": "without views, a task has all fields", "reparto.v1.WaitTaskRequest.view": "as in GetTaskRequest",
	"reparto.v1.GetTaskRequest.blobs": ability, "reparto.v1.WaitTaskRequest.blobs": ability, "reparto.v1.SubmitRequest.download_result": ability,
	"reparto.v1.Register.blobs": ability, "reparto.v1.Register.notes": ability, "reparto.v1.Register.max_blob_bytes": ability, "reparto.v1.Register.descriptors": ability,
	"reparto.v1.Register.repeatable_functions": ability, "reparto.v1.Register.text": "the adapter enforces its limit too",
	"reparto.v1.Register.max_payload_bytes": "the worker enforces it too",
	"reparto.v1.TaskResult.result_ref":      "only sent if the balancer asks", "reparto.v1.TaskResult.result_metadata": "only for calls of services",
	"reparto.v1.Failure.status":          "only for calls of services",
	"reparto.v1.Failure.stack":           "the failure is complete without it",
	"reparto.v1.Failure.error_type":      "the failure is complete without it",
	"reparto.v1.TaskResult.output_items": "only for assignments with takes_output",
	"reparto.v1.WorkRequest.output":      "only for assignments with takes_output",

	"reparto.v1.EnqueueTask.age": "the outbox must keep working with older balancers, which count from the arrival",
}

const ability = "it offers an ability, which the balancer need not use"

const acknowledged = "the worker refuses the call unless Ack.features has its feature"

const journals = "only sent if the balancer announces journals; without them a run behaves as it did"

func TestNeeds_FieldNewerThanTheLastRelease_HasAFeature(t *testing.T) {
	raw, err := os.ReadFile("../proto/released.binpb")
	var set descriptorpb.FileDescriptorSet
	if err != nil || proto.Unmarshal(raw, &set) != nil {
		t.Fatal("the released contract can't be read:", err)
	}
	released, err := protodesc.NewFiles(&set)
	if err != nil {
		t.Fatal(err)
	}
	isNew := func(d protoreflect.Descriptor) bool {
		_, err := released.FindDescriptorByName(d.FullName())
		return err != nil
	}
	var visit func(request proto.Message, m protoreflect.Message)
	visit = func(request proto.Message, m protoreflect.Message) {
		for i, fields := 0, m.Descriptor().Fields(); i < fields.Len(); i++ {
			f, before := fields.Get(i), needs(request)
			inner := setSample(m, f)
			for j := 0; isNew(f) && inner != nil && j < f.Message().Fields().Len(); j++ {
				setSample(inner, f.Message().Fields().Get(j))
			}
			switch _, preview := request.(*pb.PreviewScheduleRequest); {
			case preview && f.Name() == "task": // every balancer ignores it
			case isNew(f) && needs(request) == before && harmless[f.FullName()] == "":
				t.Errorf("an older balancer would ignore %s: give it a feature in needs, or a reason in harmless", f.FullName())
			case !isNew(f) && inner != nil && f.Message().ParentFile().Package() == "reparto.v1":
				visit(request, inner)
			}
			m.Clear(f)
		}
	}
	protoregistry.GlobalFiles.RangeFilesByPackage("reparto.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			for j, methods := 0, file.Services().Get(i).Methods(); j < methods.Len(); j++ {
				if input, _ := protoregistry.GlobalTypes.FindMessageByName(methods.Get(j).Input().FullName()); !isNew(methods.Get(j)) {
					request := input.New()
					visit(request.Interface(), request)
				}
			}
		}
		return true
	})
}

// setSample gives a field a value that is not its default. It returns the value if that is a message.
func setSample(m protoreflect.Message, f protoreflect.FieldDescriptor) protoreflect.Message {
	switch {
	case f.IsMap():
		entries := m.Mutable(f).Map()
		entries.Set(sampleOf(f.MapKey()).MapKey(), entries.NewValue())
	case f.IsList() && f.Message() != nil:
		return m.Mutable(f).List().AppendMutable().Message()
	case f.IsList():
		m.Mutable(f).List().Append(sampleOf(f))
	case f.Message() != nil:
		return m.Mutable(f).Message()
	default:
		m.Set(f, sampleOf(f))
	}
	return nil
}

func sampleOf(f protoreflect.FieldDescriptor) protoreflect.Value {
	return protoreflect.ValueOf(map[protoreflect.Kind]any{
		protoreflect.BoolKind: true, protoreflect.StringKind: "x", protoreflect.BytesKind: []byte("x"), protoreflect.EnumKind: protoreflect.EnumNumber(1),
		protoreflect.Int32Kind: int32(1), protoreflect.Int64Kind: int64(1), protoreflect.Uint32Kind: uint32(1), protoreflect.Uint64Kind: uint64(1),
		protoreflect.DoubleKind: 1.0, protoreflect.Fixed64Kind: uint64(1),
	}[f.Kind()])
}
