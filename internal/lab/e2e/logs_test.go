package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// marker is text that must not appear in any log. It is sent in payloads, results,
// metadata, tokens and invalid lines.
const marker = "hush5up"

// TestLogs_LevelDebug_HoldNoData sends the marker in every place where a peer can send
// data, and searches all logs for it.
func TestLogs_LevelDebug_HoldNoData(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := startBalancer(t, "--log-level", "debug", "--http", "127.0.0.1:0")
	own := new(testkit.Output)
	log := own.Logger(slog.LevelDebug)
	logs := map[string]func() string{"balancer": b.Output, "SDKs": own.String}

	textTasks(t, b)
	logs["worker"] = startWorker(t, b, "command", "--log-level", "debug", "--builtin", "--exec", "cat=cat", "--exec", "fail=cat; exit 1").Output
	stop := workerOf(t, b, log)
	for _, function := range []string{"sum", "echo", "cat", "fail", "mirror", "fails", "panics"} {
		for _, payload := range []string{marker, "1," + marker} {
			p := start(t, "client", "submit", "--balancer", b.grpc, "--log-level", "debug", "--metadata", "m="+marker, function, payload)
			logs["client submit "+function+payload] = func() string { return withoutResults(p) }
			p.Exit()
		}
		everyCall(t, b, log, function)
	}
	stop()
	for name, printed := range logs {
		for line := range strings.Lines(printed()) {
			if strings.Contains(line, marker) {
				t.Errorf("%s logs %s", name, line)
			}
		}
	}
	if !strings.Contains(own.String(), "task failed") || !strings.Contains(b.Output(), "malformed message") {
		t.Error("the logs do not have the lines that could hold data")
	}
}

// withoutResults returns only the log lines of a client. Its output also contains
// results and the failures of tasks.
func withoutResults(p *testkit.Process) string {
	var log strings.Builder
	for line := range strings.Lines(p.Output()) {
		if strings.HasPrefix(line, "time=") {
			log.WriteString(line)
		}
	}
	return log.String()
}

// textTasks makes text programs exchange the marker, and invalid lines.
func textTasks(t *testing.T, b *balancer) {
	t.Helper()
	w, c := talk(t, b.workers), talk(t, b.clients)
	stranger := talk(t, b.workers)
	stranger.say("%s\n", marker)
	stranger.hearEnd()
	w.say("REGISTER|w\n")
	w.hear("ACK|w\n")
	w.say("%s\nTASK|%s|%s\n", marker, marker, marker)
	c.say("%s\nRESULT|t|%s\n\x00\xff%s\n", marker, marker, marker)
	for _, result := range []string{marker, "ERROR: " + marker} {
		c.say("TASK|t1|%s\n", marker)
		w.hear("ASSIGN_TASK|t1|" + marker + "\n")
		w.say("%s\nTASK_RESULT|t1|%s\n", marker, result)
		c.hear("RESULT|t1|" + result + "\n")
	}
	w.Close()
	c.Close()
	testkit.Eventually(b.t, "the text worker has left", func() bool { return b.info().GetWorkers() == 0 })
}

// textPeer is a connection that uses the text protocol.
type textPeer struct {
	net.Conn
	t *testing.T
}

func talk(t *testing.T, address string) textPeer {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	return textPeer{conn, t}
}

func (p textPeer) say(format string, args ...any) {
	p.t.Helper()
	if _, err := fmt.Fprintf(p, format, args...); err != nil {
		p.t.Fatal(err)
	}
}

func (p textPeer) hear(line string) {
	p.t.Helper()
	got := make([]byte, len(line))
	if _, err := io.ReadFull(p, got); err != nil || string(got) != line {
		p.t.Fatalf("got %q, %v; want %q", got, err, line)
	}
}

// hearEnd waits until the balancer has closed the connection.
func (p textPeer) hearEnd() {
	p.t.Helper()
	if rest, err := io.ReadAll(p); len(rest) > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		p.t.Fatalf("got %q, %v; want the end of the connection", rest, err)
	}
}

// workerOf runs an SDK worker with functions that return their payload, fail with it,
// or panic with it.
func workerOf(t *testing.T, b *balancer, log *slog.Logger) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		_ = worker.Run(ctx, b.conn, worker.Handlers{
			"mirror": func(_ context.Context, k worker.Task) ([]byte, error) { return k.Payload, nil },
			"fails":  func(_ context.Context, k worker.Task) ([]byte, error) { return nil, errors.New(string(k.Payload)) },
			"panics": func(_ context.Context, k worker.Task) ([]byte, error) { panic(string(k.Payload)) },
		}, worker.Options{ID: "sdk", Log: log})
	})
	testkit.Eventually(b.t, "the SDK's worker is registered", func() bool { return b.worker("sdk") != nil })
	return func() {
		cancel()
		running.Wait()
	}
}

// everyCall sends the marker by a unary call, by a stream and by Enqueue, in valid and
// invalid requests.
func everyCall(t *testing.T, b *balancer, log *slog.Logger, function string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	tasks, data, meta := pb.NewTaskServiceClient(b.conn), []byte(marker), map[string]string{"key": marker}
	_, _ = tasks.Submit(ctx, &pb.SubmitRequest{Function: function, Payload: data, Metadata: meta})
	_, _ = tasks.Submit(ctx, &pb.SubmitRequest{Function: function, Payload: bytes.Repeat(data, 1<<19), Metadata: meta})
	_, _ = tasks.Submit(ctx, &pb.SubmitRequest{Function: function, Payload: data, Metadata: map[string]string{"key": strings.Repeat(marker, 1<<14)}})
	c := client.New(b.conn, client.WithLog(log))
	defer c.Close()
	_, _ = c.Submit(ctx, client.Task{Function: function, Payload: data, Metadata: meta})
	id, err := c.Enqueue(ctx, client.DurableTask{Function: function, Payload: data, Metadata: meta})
	if err != nil {
		t.Fatal(err)
	}
	_, _ = c.Wait(ctx, id)
}

// TestLogs_BadToken_HoldNoToken sends invalid tokens over gRPC and HTTP.
func TestLogs_BadToken_HoldNoToken(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	file := filepath.Join(t.TempDir(), "auth.yaml")
	if err := os.WriteFile(file, []byte("principals:\n  - {name: shop, submit: [sum]}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	b := startBalancer(t, "--log-level", "debug", "--http", "127.0.0.1:0", "--auth", file)
	web := b.WaitLine(`listening for HTTP.*address=(\S+)`)[1]
	for _, token := range []string{marker, "rpt_" + marker, marker + "." + marker + "." + marker, "eyJhbGciOiJub25lIn0." + marker + "."} {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+token)
		if _, err := pb.NewTaskServiceClient(b.conn).Submit(ctx, &pb.SubmitRequest{Function: "sum"}); err == nil {
			t.Errorf("%s was taken", token)
		}
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+web+"/metrics?token="+token, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+token)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusUnauthorized {
			t.Errorf("%s: %s", token, resp.Status)
		}
	}
	b.WaitLine("HTTP request refused")
	if log := b.Output(); strings.Contains(log, marker) {
		t.Errorf("a token is in the log:\n%s", log)
	}
}

// TestLogs_Garbage_AreSmallerThanIt sends garbage to the text ports. The log must grow
// by less than the garbage, even if its lines are very short.
func TestLogs_Garbage_AreSmallerThanIt(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const size = 1 << 20
	b := startBalancer(t)
	before := len(b.Output())
	for _, port := range []string{b.clients, b.workers} {
		p, garbage := talk(t, port), strings.Repeat("\x01\n", size/2)
		if port == b.clients {
			p.say("%sTASK|t|1\n", garbage)
			testkit.Eventually(b.t, "the task came after all garbage", func() bool { return b.info().GetQueued() > 0 })
		} else {
			p.say("REGISTER|w\n")
			p.hear("ACK|w\n")
			p.hear("ASSIGN_TASK|t|1\n")
			p.say("%sTASK_RESULT|t|1\n", garbage)
			testkit.Eventually(b.t, "the result came after all garbage", func() bool { return b.info().GetRunning() == 0 })
		}
	}
	if logged := len(b.Output()) - before; logged > size/2 {
		t.Errorf("%d bytes were logged of %d bytes of garbage", logged, 2*size)
	}
}
