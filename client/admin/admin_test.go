package admin_test

import (
	"context"
	"errors"
	"net"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/durationpb"

	"reparto/client"
	"reparto/client/admin"
	pb "reparto/gen/reparto/v1"
	"reparto/repartotest"
	"reparto/worker"
)

// balancer answers listings in two pages, and fails the second page of workers.
type balancer struct {
	pb.UnimplementedAdminServiceServer
	workers *pb.Worker
}

func (b *balancer) ListWorkers(_ context.Context, req *pb.ListWorkersRequest) (*pb.ListWorkersResponse, error) {
	switch {
	case req.GetFunction() != "f":
		return nil, status.Errorf(codes.InvalidArgument, "unexpected %v", req)
	case req.GetPageToken() == "":
		return &pb.ListWorkersResponse{NextPageToken: "more", Workers: []*pb.Worker{b.workers}}, nil
	}
	return nil, status.Error(codes.Unavailable, "the connection broke")
}

func (b *balancer) ListFunctions(_ context.Context, req *pb.ListFunctionsRequest) (*pb.ListFunctionsResponse, error) {
	if req.GetPageToken() == "" {
		return &pb.ListFunctionsResponse{NextPageToken: "more"}, nil
	}
	return &pb.ListFunctionsResponse{Functions: []*pb.Function{{
		Name: "f", Queued: 3, OldestAge: durationpb.New(time.Hour), Paused: true, RunTime: &pb.Latency{Count: 1, P99: durationpb.New(time.Second)},
	}}}, nil
}

func (b *balancer) DrainWorker(context.Context, *pb.DrainWorkerRequest) (*pb.DrainWorkerResponse, error) {
	return nil, status.Error(codes.NotFound, "no worker of that id")
}

// slowCollector takes two minutes to collect its blob store.
type slowCollector struct {
	pb.UnimplementedPayloadServiceServer
}

func (slowCollector) CollectBlobs(context.Context, *pb.CollectBlobsRequest) (*pb.CollectBlobsResponse, error) {
	time.Sleep(2 * time.Minute) // simulated
	return &pb.CollectBlobsResponse{Blobs: 3}, nil
}

func TestCollectBlobs_TakesMinutes_ReturnsItsResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if got, err := serve(t, &balancer{}).CollectBlobs(t.Context(), false); err != nil || got.Blobs != 3 {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

func serve(t *testing.T, b *balancer) *admin.Admin {
	t.Helper()
	l, s := bufconn.Listen(1<<20), grpc.NewServer()
	pb.RegisterAdminServiceServer(s, b)
	pb.RegisterPayloadServiceServer(s, slowCollector{})
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(l) })
	conn, err := grpc.NewClient("passthrough:///admin", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	c := client.New(conn, client.WithConnectTimeout(100*time.Millisecond))
	t.Cleanup(func() { _ = c.Close(); _ = conn.Close(); s.Stop(); serving.Wait() })
	return admin.New(c)
}

func TestWorkers_SecondPageFails_YieldsTheFirstAndTheError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := serve(t, &balancer{workers: &pb.Worker{
			WorkerId: "a", Slots: 4, FreeSlots: 3, Draining: true, ConnectedFor: durationpb.New(time.Minute), TasksDone: 7, MaxPayloadBytes: 997,
			Running: []*pb.Running{{TaskId: "t", Attempt: 2, ProgressPercent: 50, RunningFor: durationpb.New(time.Second)}},
		}})
		want := []admin.Worker{{
			ID: "a", Slots: 4, FreeSlots: 3, Draining: true, Connected: time.Minute, Done: 7, MaxPayload: 997,
			Running: []admin.Assignment{{TaskID: "t", Attempt: 2, Percent: 50, Running: time.Second}},
		}}
		var got []admin.Worker
		var last error
		for w, err := range a.Workers(t.Context(), "f") {
			if last = err; err == nil {
				got = append(got, w)
			}
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%+v, want %+v", got, want)
		}
		if e, ok := errors.AsType[*client.Error](last); !ok || e.Reason != "NO_CONNECTION" {
			t.Errorf("ended with %v", last)
		}
	})
}

func TestFunctions_EmptyFirstPage_YieldsTheSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := admin.Function{Name: "f", Queued: 3, OldestAge: time.Hour, Paused: true, RunTime: admin.Latency{Count: 1, P99: time.Second}}
		n := 0
		for f, err := range serve(t, &balancer{}).Functions(t.Context()) {
			n++
			if err != nil || f != want {
				t.Errorf("%+v, %v", f, err)
			}
		}
		if n != 1 {
			t.Errorf("%d functions", n)
		}
	})
}

func TestDrainWorker_Unknown_ReturnsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		err := serve(t, &balancer{}).DrainWorker(t.Context(), "nobody")
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != codes.NotFound {
			t.Errorf("got %v", err)
		}
	})
}

func TestAdmin_PauseResumeDrain_ReachABalancer(t *testing.T) {
	b := repartotest.Start(t)
	b.Work(worker.Handlers{
		"echo": func(_ context.Context, task worker.Task) ([]byte, error) { return task.Payload, nil },
	}, worker.Options{})
	c, ctx := b.Client(), t.Context()
	a := admin.New(c)
	if was, err := a.Pause(ctx, "echo"); was || err != nil {
		t.Fatal(was, err)
	}
	id, err := c.Enqueue(ctx, client.DurableTask{Function: "echo"})
	if err != nil {
		t.Fatal(err)
	}
	if x, err := c.Explain(ctx, id); err != nil || !x.Paused {
		t.Fatalf("%+v, %v", x, err)
	}
	if was, err := a.Resume(ctx, "echo"); !was || err != nil {
		t.Fatal(was, err)
	}
	if _, err := c.Wait(ctx, id); err != nil {
		t.Fatal(err)
	}
	if s, err := a.Server(ctx); err != nil || s.Workers != 1 || s.Limits.MaxPayload == 0 {
		t.Errorf("%+v, %v", s, err)
	}
	for w, err := range a.Workers(ctx, "") {
		if err != nil {
			t.Fatal(err)
		}
		if err := a.DrainWorker(ctx, w.ID); err != nil {
			t.Error(err)
		}
	}
}
