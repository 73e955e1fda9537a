package client

import (
	"context"
	"errors"
	"iter"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/feature"
)

// The answers of balancers to GetServerInfo.
var (
	oldRelease  = &pb.GetServerInfoResponse{Features: []string{"keys", "forward"}}
	thisRelease = &pb.GetServerInfoResponse{Features: announced, Limits: &pb.ServerLimits{MaxPayloadBytes: 100}}
)

// versioned is a balancer with Enqueue, Submit, ListTasks and GetServerInfo, whose version can change.
type versioned struct {
	*Client

	mu       sync.Mutex
	answer   func() (*pb.GetServerInfoResponse, error)
	listener *bufconn.Listener
	server   *grpc.Server
	asked    int
	called   []string // the methods of TaskService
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
	v.answer = func() (*pb.GetServerInfoResponse, error) { return info, nil }
	v.listener, v.server = bufconn.Listen(1<<20), grpc.NewServer()
	tasks := pb.TaskService_ServiceDesc
	tasks.Streams = nil
	tasks.Methods = slices.DeleteFunc(slices.Clone(tasks.Methods), func(m grpc.MethodDesc) bool {
		return m.MethodName != "Enqueue" && m.MethodName != "ListTasks" && m.MethodName != "Submit"
	})
	v.server.RegisterService(&tasks, versionedTasks{v: v})
	pb.RegisterAdminServiceServer(v.server, versionedAdmin{v: v})
	go func(s *grpc.Server, l net.Listener) { _ = s.Serve(l) }(v.server, v.listener)
}

func (v *versioned) seen() (asked int, called string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.asked, strings.Join(v.called, " ")
}

func (v *versioned) answerWith(answer func() (*pb.GetServerInfoResponse, error)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.answer = answer
}

func (v *versioned) note(method string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.called = append(v.called, method)
}

type versionedAdmin struct {
	pb.UnimplementedAdminServiceServer
	v *versioned
}

func (a versionedAdmin) GetServerInfo(context.Context, *pb.GetServerInfoRequest) (*pb.GetServerInfoResponse, error) {
	a.v.mu.Lock()
	a.v.asked++
	answer := a.v.answer
	a.v.mu.Unlock()
	return answer()
}

type versionedTasks struct {
	pb.UnimplementedTaskServiceServer
	v *versioned
}

func (s versionedTasks) Enqueue(_ context.Context, req *pb.EnqueueRequest) (*pb.EnqueueResponse, error) {
	s.v.note(pb.TaskService_Enqueue_FullMethodName)
	resp := &pb.EnqueueResponse{}
	for _, t := range req.GetTasks() {
		resp.Results = append(resp.Results, &pb.Enqueued{TaskId: t.GetTaskId()})
	}
	return resp, nil
}

func (s versionedTasks) Submit(context.Context, *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	s.v.note(pb.TaskService_Submit_FullMethodName)
	return &pb.SubmitResponse{}, nil
}

func (s versionedTasks) ListTasks(context.Context, *pb.ListTasksRequest) (*pb.ListTasksResponse, error) {
	s.v.note(pb.TaskService_ListTasks_FullMethodName)
	return &pb.ListTasksResponse{}, nil
}

func wantTooOld(t *testing.T, err error) {
	t.Helper()
	e := wantError(t, err, "FEATURE_MISSING")
	named := strings.HasPrefix(e.Message, "the balancer at passthrough:///") && strings.HasSuffix(e.Message, feature.TooOld)
	if e.Code != codes.Unimplemented || e.Metadata["feature"] != feature.Release || !named {
		t.Errorf("%+v; want the refusal of an old balancer", e)
	}
	if errors.Is(err, ErrFateUnknown) {
		t.Errorf("%v has an unknown fate, though nothing was sent", err)
	}
}

func firstError[T any](items iter.Seq2[T, error]) error {
	for _, err := range items {
		return err
	}
	return nil
}

func errorOf[T any](_ T, err error) error { return err }

// checkedCalls has one call for each way in which the Client reaches a balancer, except Submit.
func checkedCalls(ctx context.Context, c *Client) map[string]func() error {
	task, durable := Task{Function: "f"}, DurableTask{Function: "f"}
	return map[string]func() error{
		"Enqueue":      func() error { return errorOf(c.Enqueue(ctx, durable)) },
		"EnqueueLarge": func() error { return errorOf(c.EnqueueLarge(ctx, durable, strings.NewReader("in"))) },
		"SubmitLarge":  func() error { return errorOf(c.SubmitLarge(ctx, task, strings.NewReader("in"))) },
		"Stream":       func() error { return firstError(c.Stream(ctx, task).Pieces()) },
		"Run":          func() error { return errorOf(c.Run(ctx, durable)) },
		"Send":         func() error { return errorOf(c.Send(ctx, "a", Signal{Name: "message"})) },
		"Wait":         func() error { return errorOf(c.Wait(ctx, "a")) },
		"Watch":        func() error { return firstError(c.Watch(ctx, Watched{All: true})) },
		"Output":       func() error { return firstError(c.Output(ctx, "a", OutputOptions{})) },
		"List":         func() error { return firstError(c.List(ctx, Filter{})) },
		"Invoke": func() error {
			method := pb.ScheduleService_ListSchedules_FullMethodName
			return c.Invoke(ctx, method, &pb.ListSchedulesRequest{}, &pb.ListSchedulesResponse{})
		},
	}
}

func TestCalls_OldBalancer_AreRefusedAndNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := startVersioned(t, oldRelease)
		for name, call := range checkedCalls(t.Context(), v.Client) {
			t.Log(name)
			wantTooOld(t, call())
		}
		if _, got := v.seen(); got != "" {
			t.Errorf("the balancer got %s", got)
		}
		info := &pb.GetServerInfoResponse{}
		err := v.Invoke(t.Context(), pb.AdminService_GetServerInfo_FullMethodName, &pb.GetServerInfoRequest{}, info)
		if err != nil || !proto.Equal(info, oldRelease) {
			t.Errorf("GetServerInfo: %v, %v", info, err)
		}
	})
}

func (v *versioned) enqueue(t *testing.T) error {
	t.Helper()
	return errorOf(v.Enqueue(t.Context(), DurableTask{Function: "f"}))
}

func TestEnqueue_BalancerIsUpgraded_Succeeds(t *testing.T) {
	v := startVersioned(t, oldRelease)
	wantTooOld(t, v.enqueue(t))
	v.answerWith(func() (*pb.GetServerInfoResponse, error) { return thisRelease, nil })
	if err := v.enqueue(t); err != nil {
		t.Fatal(err)
	}
}

func TestEnqueue_BalancerIsReplacedByAnOldOne_IsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := startVersioned(t, thisRelease)
		for range 2 {
			if err := v.enqueue(t); err != nil {
				t.Fatal(err)
			}
			v.replace(t, oldRelease)
			wantTooOld(t, v.enqueue(t))
			v.replace(t, thisRelease)
		}
	})
}

func (v *versioned) replace(t *testing.T, info *pb.GetServerInfoResponse) {
	t.Helper()
	v.server.Stop()
	synctest.Wait()
	v.start(info)
	// This call is not checked, and makes the connection ready again.
	method := pb.AdminService_GetServerInfo_FullMethodName
	if err := v.Invoke(t.Context(), method, &pb.GetServerInfoRequest{}, &pb.GetServerInfoResponse{}); err != nil {
		t.Fatal(err)
	}
}

func TestCheck_ConcurrentAndLaterCalls_ShareOneQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := startVersioned(t, nil)
		v.answerWith(func() (*pb.GetServerInfoResponse, error) {
			time.Sleep(time.Second)
			return thisRelease, nil
		})
		for range 2 {
			var calls sync.WaitGroup
			for range 10 {
				calls.Go(func() {
					if err := firstError(v.List(t.Context(), Filter{})); err != nil {
						t.Error(err)
					}
				})
			}
			calls.Wait()
			time.Sleep(time.Minute)
		}
		if asked, _ := v.seen(); asked != 1 {
			t.Errorf("it asked %d times", asked)
		}
	})
}

func TestCheck_AskingCallEnds_OthersAskAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := startVersioned(t, nil)
		v.answerWith(func() (*pb.GetServerInfoResponse, error) {
			time.Sleep(2 * time.Second)
			return thisRelease, nil
		})
		var other sync.WaitGroup
		other.Go(func() {
			time.Sleep(time.Millisecond)
			if err := v.enqueue(t); err != nil {
				t.Error(err)
			}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		err := firstError(v.List(ctx, Filter{}))
		if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || took != time.Second {
			t.Errorf("got %v after %v", err, took)
		}
		other.Wait()
	})
}

func TestCheck_ProxyHidesTheCall_CallsPass(t *testing.T) {
	for _, code := range []codes.Code{codes.Unimplemented, codes.PermissionDenied} {
		v := startVersioned(t, nil)
		v.answerWith(func() (*pb.GetServerInfoResponse, error) { return nil, status.Error(code, "no route") })
		if err := v.enqueue(t); err != nil {
			t.Errorf("%v: %v", code, err)
		}
	}
}

// opaque is a connection that reports neither its state nor whether it has sent a call.
type opaque struct{ grpc.ClientConnInterface }

func TestCheck_Fails_LeavesNoFateUnknown(t *testing.T) {
	for _, code := range []codes.Code{codes.Unavailable, codes.Internal} {
		synctest.Test(t, func(t *testing.T) {
			v := startVersioned(t, nil)
			v.answerWith(func() (*pb.GetServerInfoResponse, error) { return nil, status.Error(code, "broken") })
			other := New(opaque{v.conn})
			defer other.Close()
			for _, c := range []*Client{v.Client, other} {
				calls := checkedCalls(t.Context(), c)
				for _, name := range []string{"Enqueue", "Stream", "Send"} {
					if err := calls[name](); err == nil || errors.Is(err, ErrFateUnknown) {
						t.Errorf("%s after %v: %v", name, code, err)
					}
				}
			}
		})
	}
}

func TestSubmitLarge_CheckFailsOnce_IsSubmitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := startVersioned(t, nil)
		v.answerWith(func() (*pb.GetServerInfoResponse, error) {
			if asked, _ := v.seen(); asked == 2 { // the first call asks for the limits
				return nil, status.Error(codes.Unavailable, "broken")
			}
			return thisRelease, nil
		})
		err := checkedCalls(t.Context(), v.Client)["SubmitLarge"]()
		if _, got := v.seen(); got != pb.TaskService_Submit_FullMethodName || errors.Is(err, ErrFateUnknown) {
			t.Errorf("the balancer got %q, and the error is %v", got, err)
		}
	})
}

func TestCall_UnknownToTheBalancer_NamesTheRemedy(t *testing.T) {
	v := startVersioned(t, thisRelease)
	calls := checkedCalls(t.Context(), v.Client)
	for name, method := range map[string]string{
		"Run":    pb.TaskService_RunTask_FullMethodName,
		"Watch":  pb.TaskService_WatchTasks_FullMethodName,
		"Invoke": pb.ScheduleService_ListSchedules_FullMethodName,
	} {
		e := wantError(t, calls[name](), "FEATURE_MISSING")
		named := e.Metadata["method"] == method && strings.Contains(e.Message, "update the balancer")
		if e.Code != codes.Unimplemented || !named {
			t.Errorf("%s: %+v", name, e)
		}
	}
}

func TestSubmit_OldBalancer_IsRefusedUntilItIsUpgraded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, upgraded := newScript(&pb.ClientLimits{Features: oldRelease.GetFeatures()}), newScript(beating())
		c := streamsOf(t, old, upgraded)
		_, err := c.Submit(t.Context(), Task{Function: "f"})
		if e := wantError(t, err, "FEATURE_MISSING"); e.Message != "the balancer "+feature.TooOld {
			t.Errorf("got %+v", e)
		}
		old.quiet(t, time.Minute)
		done := later(t, c, Task{Function: "f"})
		number := (<-upgraded.frames).GetTasks()[0].GetNumber()
		upgraded.says <- &pb.SubmitStreamResponse{Outcomes: []*pb.StreamOutcome{{Number: number}}}
		if r := wait(t, done); r.err != nil {
			t.Error(r.err)
		}
	})
}

func TestSubmit_LingeringTaskMeetsAnOldBalancer_HasAnUnknownFate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := newScript(&pb.ClientLimits{Features: announced, ServerId: "first"})
		done := later(t, streamsOf(t, first, newScript(&pb.ClientLimits{})), Task{Function: "f", ID: "a", Linger: time.Minute})
		<-first.frames
		first.ends <- status.Error(codes.Unavailable, "broken")
		if r := wait(t, done); !errors.Is(r.err, ErrFateUnknown) {
			t.Errorf("got %v", r.err)
		}
	})
}
