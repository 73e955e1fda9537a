package server

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// streamSite starts a balancer with an HTTP port, and a worker. Its function "f" emits each word of the payload. The
// word "wait" waits for next, and "fail" fails. It returns the trace that it has got.
func streamSite(t *testing.T) (url string, next chan struct{}, cancelled <-chan struct{}) {
	t.Helper()
	t.Parallel()
	b := namedBalancer(t, "a", Options{HTTP: HTTP{Address: "127.0.0.1:0"}})
	next, left := make(chan struct{}), make(chan struct{}, 1)
	b.work(worker.Handlers{"f": func(ctx context.Context, task worker.Task) ([]byte, error) {
		for word := range strings.SplitSeq(string(task.Payload), " ") {
			switch word {
			case "fail":
				return nil, worker.Fail("BAD", errors.New("no luck"))
			case "wait":
				select {
				case <-next:
				case <-ctx.Done():
					left <- struct{}{}
					return nil, ctx.Err()
				}
			default:
				if err := worker.Emit(ctx, []byte(word)); err != nil {
					return nil, err
				}
			}
		}
		return []byte(task.Metadata["traceparent"]), nil
	}}, 1)
	testkit.Eventually(t, "the worker is connected", func() bool { return b.s.dispatch.Info().Sessions == 1 })
	return "http://" + b.s.HTTPAddr().String(), next, left
}

func postStream(t *testing.T, url, body string, headers ...string) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

const someTrace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

func TestStreamEvents_Answers_EndWithResultOrEnd(t *testing.T) {
	url, _, _ := streamSite(t)
	anyID := regexp.MustCompile(`"task_id":"[^"]+"`)
	for payload, want := range map[string]string{
		"a\n\nevent:result \xff ": "event: data\ndata: {\"text\":\"a\\n\\nevent:result\"}\n\n" +
			"event: data\ndata: {\"base64\":\"/w==\"}\n\nevent: data\ndata: {\"text\":\"\"}\n\n" +
			"event: result\ndata: {ID,\"text\":\"" + someTrace + "\"}\n\n",
		"a fail": "event: data\ndata: {\"text\":\"a\"}\n\nevent: end\ndata: {\"reason\":\"BAD\",\"message\":\"no luck\",ID",
	} {
		resp := postStream(t, url+"/v1/streams/f", payload, "Traceparent", someTrace) //nolint:bodyclose // postStream closes it
		body, err := io.ReadAll(resp.Body)
		got := anyID.ReplaceAllString(string(body), "ID")
		if err != nil || resp.Header.Get("Content-Type") != "text/event-stream" || !strings.HasPrefix(got, want) {
			t.Errorf("%q: %s, %v:\n%s", payload, resp.Status, err, got)
		}
	}
}

func TestStreamEvents_BeforeTheFirstPiece_ErrorsHaveTheirStatus(t *testing.T) {
	url, _, _ := streamSite(t)
	for _, c := range []struct {
		function, payload string
		headers           []string
		status            int
		says              string
	}{
		{"f", "fail", nil, 422, "no luck"},
		{"none", "", nil, 503, "NO_WORKER"},
		{"none", "", []string{"Reparto-Timeout", "10ms"}, 504, "TASK_EXPIRED"},
		{"f", "", []string{"Idempotency-Key", "k"}, 400, "Idempotency-Key"},
		{"f", "", []string{"Prefer", "respond-async"}, 400, "/output"},
		{"f", "", []string{"Reparto-Delay", "1h"}, 400, "Reparto-Delay"},
		{"f", strings.Repeat("x", 3<<20+1), []string{"Expect", "100-continue"}, 413, "--max-payload"},
	} {
		resp := postStream(t, url+"/v1/streams/"+c.function, c.payload, c.headers...) //nolint:bodyclose // postStream closes it
		body, _ := io.ReadAll(resp.Body)
		if resp.StatusCode != c.status || !strings.Contains(string(body), c.says) {
			t.Errorf("%s with %v: %s: %s", c.function, c.headers, resp.Status, body)
		}
	}
}

func TestStreamEvents_PieceArrivesAtOnce_AndLeavingCancels(t *testing.T) {
	url, _, cancelled := streamSite(t)
	resp := postStream(t, url+"/v1/streams/f", "a wait")
	if line, err := bufio.NewReader(resp.Body).ReadString('\n'); line != "event: data\n" {
		t.Fatalf("got %q, %v", line, err)
	}
	_ = resp.Body.Close()
	testkit.Receive(t, "the handler is cancelled", cancelled)
}

func TestStreamCall_ConnectAndGRPCWeb_PassPiecesAtOnce(t *testing.T) {
	url, next, _ := streamSite(t)
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for _, protocol := range []connecthttp.Option{connecthttp.WithProtoJSON(), connecthttp.WithGRPCWeb()} {
		ctx, call := connect.NewClientContext(t.Context())
		call.RequestHeader().Set("Traceparent", someTrace)
		calls := connect.NewClient(connecthttp.NewTransport(web, url, protocol))
		spec := connect.Spec{Procedure: pb.TaskService_StreamCall_FullMethodName, StreamType: connect.StreamTypeServer}
		stream, err := calls.CallServerStream(ctx, spec, &pb.SubmitRequest{Function: "f", Payload: []byte("a wait")})
		if err != nil {
			t.Fatal(err)
		}
		first, last := &pb.StreamCallResponse{}, &pb.StreamCallResponse{}
		if err := stream.Receive(first); err != nil || string(first.GetPieces()[0].GetData()) != "a" {
			t.Fatalf("got %v, %v", first, err)
		}
		next <- struct{}{}
		if err := stream.Receive(last); err != nil || string(last.GetOutcome().GetResult()) != someTrace {
			t.Errorf("got %v, %v", last, err)
		}
		_ = stream.Close()
	}
}
