package server

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/border/grpcport"
	"reparto/internal/border/textport"
	"reparto/internal/test/testkit"
)

// A balancer needs no TCP port: each of its ports can be a Unix socket, without TLS and
// without Insecure.
func TestServer_UnixSockets_ServeEachPort(t *testing.T) {
	dir := testkit.SocketDir(t)
	at := func(name string) string { return "unix:" + dir + "/" + name }
	o := Options{Address: at("grpc"), HTTP: HTTP{Address: at("http")}, Legacy: textport.Options{ClientAddress: at("clients"), WorkerAddress: at("workers"), AckGap: -1}}
	o.RPC = grpcport.Options{MaxStreams: 100}
	o.API.AddressLimits.Connections, o.API.AddressLimits.Streams = 1, 1 // these are for the network
	b := serve(t, o)

	worker, client := socketPeer(t, dir+"/workers"), socketPeer(t, dir+"/clients")
	worker.exchange("REGISTER|w1", "ACK|w1")
	client.exchange("TASK|t1|1,2", "")
	worker.exchange("", "ASSIGN_TASK|t1|1,2")
	worker.exchange("TASK_RESULT|t1|3", "")
	client.exchange("", "RESULT|t1|3")

	for range 2 {
		conn, err := grpc.NewClient(at("grpc"), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if got, err := pb.NewAdminServiceClient(conn).ListWorkers(t.Context(), &pb.ListWorkersRequest{}); err != nil || len(got.GetWorkers()) != 1 {
			t.Errorf("over gRPC: %v, %v", got, err)
		}
	}
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", dir+"/http")
	}}
	resp, err := (&http.Client{Transport: transport}).Get("http://localhost/readyz")
	if err != nil {
		t.Fatal(err)
	}
	if body, err := io.ReadAll(resp.Body); err != nil || string(body) != "ready\n" {
		t.Errorf("over HTTP: %q, %v", body, err)
	}
	_ = resp.Body.Close()

	worker.Close()
	client.Close()
	if err := b.stop(); err != nil {
		t.Error(err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("after the end there are %v, %v", left, err)
	}
}

// textPeer is a text client or worker at a Unix socket.
type textPeer struct {
	t *testing.T
	net.Conn
	in *bufio.Reader
}

func socketPeer(t *testing.T, path string) *textPeer {
	t.Helper()
	conn, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return &textPeer{t, conn, bufio.NewReader(conn)}
}

// exchange sends a line and waits for the answer; "" is none.
func (p *textPeer) exchange(line, answer string) {
	p.t.Helper()
	if line != "" {
		if _, err := fmt.Fprintln(p, line); err != nil {
			p.t.Fatal(err)
		}
	}
	if answer == "" {
		return
	}
	if got, err := p.in.ReadString('\n'); err != nil || strings.TrimSpace(got) != answer {
		p.t.Fatalf("received %q, %v; want %q", got, err, answer)
	}
}
