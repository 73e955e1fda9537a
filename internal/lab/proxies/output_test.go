package proxies

import (
	"bufio"
	"flag"
	"fmt"
	"net/http"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
)

var outputFor = flag.Duration("output-for", time.Second, "stream output through each proxy for this long")

// TestProxy_Output_IsNotBufferedAndSurvivesACut: the worker sends an item only once both readers have
// had the one before, so a proxy that holds any back stops the test. At the end the proxy is killed.
func TestProxy_Output_IsNotBufferedAndSurvivesACut(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, program := range []string{"haproxy", "nginx", "caddy"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			testkit.Program(t, program)
			streamThrough(t, func(balancer string) *proxy {
				if program == "caddy" {
					return runCaddy(t, balancer, balancer, shipped(t, "caddy", storeEach))
				}
				return startProxy(t, program, balancer, balancer)
			})
		})
	}
}

func streamThrough(t *testing.T, start func(balancer string) *proxy) {
	t.Helper()
	b := startBalancerWith(t, server.Options{Store: "memory:", HTTP: server.HTTP{Address: "127.0.0.1:0"}})
	direct := dialPlain(t, b)
	if _, err := pb.NewTaskServiceClient(direct).Enqueue(t.Context(), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{TaskId: "t", Function: "f"}}}); err != nil {
		t.Fatal(err)
	}
	w, last := testkit.NewEmitter(t, direct, "w"), uint64(0)
	for _, length := range []time.Duration{*outputFor, 0} {
		p := start(b)
		after := fmt.Sprint("1:", last)
		events := outputEvents(t, p, after)
		calls := testkit.ReadOutput(t, dialPlain(t, p.address), &pb.ReadOutputRequest{TaskId: "t", After: after, Follow: true})
		for began, more := time.Now(), true; more; more = time.Since(began) < length {
			last++
			w.Send(last, "token")
			calls.Want(fmt.Sprint("1:", last, " token"))
			if got, want := nextID(events), fmt.Sprint("1:", last); got != want {
				t.Fatalf("after %v the event has the ID %q; want %s: %v", time.Since(began), got, want, events.Err())
			}
			w.AwaitAck(last)
		}
		p.kill()
	}
}

func dialPlain(t *testing.T, address string) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// outputEvents follows the task "t" as a browser does, once the proxy has found the balancer.
func outputEvents(t *testing.T, p *proxy, after string) (lines *bufio.Scanner) {
	t.Helper()
	testkit.Eventually(t, "the stream is open", func() bool {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+p.web+"/v1/tasks/t/output", nil)
		req.Header.Set("Last-Event-ID", after)
		req.Close = true
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return false
		}
		t.Cleanup(func() { _ = resp.Body.Close() })
		lines = bufio.NewScanner(resp.Body)
		return resp.StatusCode == http.StatusOK
	})
	return lines
}

func nextID(lines *bufio.Scanner) (id string) {
	for lines.Scan() {
		if _, err := fmt.Sscanf(lines.Text(), "id: %s", &id); err == nil {
			break
		}
	}
	return id
}
