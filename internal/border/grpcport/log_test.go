package grpcport

import (
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
)

func TestLog_Tasks_HaveALineEach(t *testing.T) {
	log := &testkit.Output{}
	h := serve(t, dispatch.Options{Log: log.Logger(slog.LevelDebug)}, api.Options{Log: log.Logger(slog.LevelDebug)})
	w := h.worker("w1", 1, "f")
	got := submitting(h, &pb.SubmitRequest{Function: "f"})
	a := w.Task()
	w.Answer(a, "x")
	<-got
	c := h.client()
	c.submit(streamTask(1, "f", ""))
	b := w.Task()
	w.Answer(b, "y")
	c.outcome(1)
	for _, id := range []string{a.TaskId, b.TaskId} {
		testkit.Eventually(h.t, "the last line is written", func() bool { return logged(log, `msg="result sent" task_id=`+id) == nil })
		at := -1
		for _, msg := range []string{"task received", "task assigned", "result received", "result sent"} {
			line := `msg="` + msg + `" task_id=` + id
			next := strings.Index(log.String(), line)
			if next <= at {
				t.Errorf("%s is missing or out of order in %s", line, log.String())
			}
			at = next
		}
	}
	if err := errors.Join(logged(log, `msg="worker registered" worker_id=w1 remote=`), logged(log, "finished call")); err != nil {
		t.Error(err)
	}
}

// TestLog_ClientConnects_OneLine: a connection is logged once as a client's, at its first task.
func TestLog_ClientConnects_OneLine(t *testing.T) {
	log := &testkit.Output{}
	h := serve(t, dispatch.Options{}, api.Options{Log: log.Logger(slog.LevelDebug)})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var served sync.WaitGroup
	served.Go(func() { h.s.Serve(l) })
	t.Cleanup(served.Wait)
	t.Cleanup(h.s.Close)
	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	pb.NewAdminServiceClient(conn).GetServerInfo(h.ctx, &pb.GetServerInfoRequest{})
	if logged(log, "client connected") == nil {
		t.Error("one who only looks was taken for a client")
	}
	for range 2 {
		pb.NewTaskServiceClient(conn).Submit(h.ctx, &pb.SubmitRequest{Function: "f", FailFast: true})
	}
	if n := strings.Count(log.String(), `msg="client connected" remote=127.0.0.1:`); n != 1 {
		t.Errorf("%d lines for one connection: %s", n, log.String())
	}
}
