package proxies

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
)

// The worker sends a piece only once the caller has had the one before, so a proxy that holds any back stops the test.
func TestProxy_StreamedCall_IsNotBufferedAndPassesItsEnd(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, program := range []string{"haproxy", "nginx"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			testkit.Program(t, program)
			b := startBalancerWith(t, server.Options{Store: "memory:", HTTP: server.HTTP{Address: "127.0.0.1:0"}})
			p, w := startProxy(t, program, b, b), testkit.IdleEmitter(t, "w")
			w.Connect(dialPlain(t, b))
			testkit.Eventually(t, "the proxy has found the balancer", func() bool {
				resp, err := http.Get("http://" + p.web + "/readyz")
				return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
			})
			streamByGRPC(t, p, w)
			streamByHTTP(t, p, w, func(events io.Closer) {
				_ = events.Close()
				w.Await("the cancel", func(f *pb.WorkResponse) bool { return len(f.GetCancelTasks()) > 0 })
				w.Finish(3, &pb.Failure{Reason: "CANCELLED"})
			})
			rest := streamByHTTP(t, p, w, func(io.Closer) { w.Disconnect() })
			if !strings.Contains(rest, "event: end") || !strings.Contains(rest, "WORKER_LOST") {
				t.Errorf("an answer whose worker is lost ends with %q", rest)
			}
		})
	}
}

func streamByGRPC(t *testing.T, p *proxy, w *testkit.Emitter) {
	t.Helper()
	stream, err := pb.NewTaskServiceClient(dialPlain(t, p.address)).StreamCall(t.Context(), &pb.SubmitRequest{Function: "f"})
	if err != nil {
		t.Fatal(err)
	}
	w.AwaitTask()
	for number := range uint64(3) {
		w.Send(number+1, "token")
		if m, err := stream.Recv(); len(m.GetPieces()) != 1 {
			t.Fatalf("got %v, %v", m, err)
		}
	}
	w.Finish(3, nil)
	if m, err := stream.Recv(); string(m.GetOutcome().GetResult()) != "done" {
		t.Fatalf("got %v, %v", m, err)
	}
}

// streamByHTTP passes three pieces, calls then, and returns the rest of the answer.
func streamByHTTP(t *testing.T, p *proxy, w *testkit.Emitter, then func(events io.Closer)) string {
	t.Helper()
	answered := make(chan io.ReadCloser, 1)
	go func() {
		resp, err := http.Post("http://"+p.web+"/v1/streams/f", "text/plain", nil) //nolint:bodyclose // the caller does
		if err == nil {
			answered <- resp.Body
		}
	}()
	w.AwaitTask()
	w.Send(1, "token")
	body := testkit.Receive(t, "the answer begins", answered)
	defer body.Close()
	events := bufio.NewReader(body)
	for number := uint64(1); number <= 3; {
		line, err := events.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		if line != `data: {"text":"token"}`+"\n" {
			continue
		}
		if number++; number <= 3 {
			w.Send(number, "token")
		}
	}
	then(body)
	rest, _ := io.ReadAll(events) // then may have closed it
	return string(rest)
}
