package httpport

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/genproto/googleapis/rpc/errdetails"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/test/testkit"
)

// port is an HTTP port with a Border and its balancer.
type port struct {
	testing.TB
	*balancer
	border *Border
	*httptest.Server
	seen chan string // routes and statuses of requests that have ended
}

func open(t testing.TB, ao api.Options, o Options) *port {
	t.Helper()
	ao.MaxMessage = 16 << 20
	p := &port{TB: t, balancer: newBalancer(t, ao), seen: make(chan string, 1000)}
	o.Observe = func(route string, status int, _ time.Duration) {
		select {
		case p.seen <- route + " " + http.StatusText(status):
		default: // the test does not look
		}
	}
	p.border = New(p.services, o)
	p.Server = httptest.NewUnstartedServer(p.border.Protect(p.border))
	p.Config.Protocols = new(http.Protocols)
	p.Config.Protocols.SetHTTP1(true)
	p.Config.Protocols.SetUnencryptedHTTP2(true)
	p.Start()
	t.Cleanup(p.Close)
	return p
}

// answerOf is a response that has been read.
type answerOf struct {
	code   int
	header http.Header
	body   string
}

// do sends a request. Each header is "Name: value".
func (p *port) do(method, path, body string, headers ...string) answerOf {
	p.Helper()
	req, err := http.NewRequestWithContext(p.Context(), method, p.URL+path, strings.NewReader(body))
	if err != nil {
		p.Fatal(err)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		if name == "Host" {
			req.Host = value
		}
		req.Header.Set(name, value)
	}
	resp, err := p.Client().Do(req)
	if err != nil {
		p.Fatal(err)
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err != nil {
		p.Fatal(err)
	}
	return answerOf{resp.StatusCode, resp.Header, string(got)}
}

func TestFunctions_Curl_GetsResultOrVerdict(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	for _, c := range []struct {
		name, path, body string
		headers          []string
		code             int
		want             string // in the body
	}{
		{"result", "/v1/functions/sum", "1,2,3", nil, 200, "6"},
		{"bytes", "/v1/functions/echo", "\x00\xff", nil, 200, "\x00\xff"},
		{"failure", "/v1/functions/sum", "one", nil, 422, `"reason": "NOT_A_NUMBER"`},
		{"no worker", "/v1/functions/summ", "1", nil, 503, `"reason": "NO_WORKER"`},
		{"time limit", "/v1/functions/hang", "1", []string{"Reparto-Timeout: 50ms"}, 504, `"reason": "TASK_EXPIRED"`},
		{"bad time limit", "/v1/functions/sum", "1", []string{"Reparto-Timeout: soon"}, 400, `Reparto-Timeout: is \"soon\"`},
		{"bad key", "/v1/functions/sum", "1", []string{"Reparto-Key: a\tb"}, 400, `"reason": "KEY"`},
		{"bad key of a stored task", "/v1/functions/sum", "1", []string{"Reparto-Key: a\tb", "Prefer: wait=1"}, 400, `"reason": "KEY"`},
		{"callback of a task that is not stored", "/v1/functions/sum", "1", []string{"Reparto-On-Finish: sum"}, 400, "Prefer: respond-async"},
		{"callback without a function", "/v1/functions/sum", "1", []string{"Reparto-On-Finish-Meta-A: 1", "Prefer: wait=1"}, 400, `"reason": "ON_FINISH_FUNCTION"`},
		{"bad priority", "/v1/functions/sum", "1", []string{"Reparto-Priority: high"}, 400, `"reason": "HEADER"`},
		{"bad wait", "/v1/functions/sum", "1", []string{"Prefer: wait=x"}, 400, `Prefer: wait is \"x\"`},
		{"bad function", "/v1/functions/a%20b", "1", nil, 400, `"reason": "FUNCTION"`},
		{"slashes in the name", "/v1/functions/%2Fpkg.Service/Method", "1", nil, 503, `"reason": "NO_WORKER"`},
		{"durable", "/v1/functions/sum", "1,2,3", []string{"Prefer: wait=10"}, 200, "6"},
		{"durable failure", "/v1/functions/sum", "one", []string{"Prefer: respond-async, wait=10"}, 422, `"reason": "NOT_A_NUMBER"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := p.do("POST", c.path, c.body, c.headers...)
			if got.code != c.code || !strings.Contains(got.body, c.want) || c.code == 200 && got.body != c.want {
				t.Errorf("%d %s, want %d with %s", got.code, got.body, c.code, c.want)
			}
			if c.code == 503 && got.header.Get("Retry-After") == "" {
				t.Error("Retry-After is missing")
			}
			if got.header.Get("X-Content-Type-Options") != "nosniff" && c.code == 200 {
				t.Error("a browser may show the result as a page")
			}
		})
	}
}

// TestTasks_RespondAsync_IsFollowedByItsLocation: the client of a durable task gets its
// place at once, and asks there until the task has its outcome.
func TestTasks_RespondAsync_IsFollowedByItsLocation(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	got := p.do("POST", "/v1/functions/hang", "1,2", "Idempotency-Key: order-7", "Prefer: respond-async; unknown=1", "Reparto-Meta-Customer: 7")
	if got.code != 202 || got.header.Get("Location") != "/v1/tasks/order-7" {
		t.Fatalf("%d %v %s", got.code, got.header, got.body)
	}
	var state struct {
		Done bool
		Task struct {
			TaskID   string `json:"task_id"`
			State    string
			Metadata map[string]string
			Failure  struct{ Reason string }
		}
	}
	read := func(path string) {
		t.Helper()
		if got := p.do("GET", path, ""); got.code != 200 {
			t.Fatalf("%s: %d %s", path, got.code, got.body)
		} else if err := json.Unmarshal([]byte(got.body), &state); err != nil {
			t.Fatal(err)
		}
	}
	if read("/v1/tasks/order-7?wait=10ms"); state.Done || state.Task.Metadata["customer"] != "7" {
		t.Errorf("the task is %+v", state)
	}
	if got := p.do("GET", "/v1/tasks/order-7/result", ""); got.code != 409 {
		t.Errorf("result of an unfinished task: %d %s", got.code, got.body)
	}
	if got := p.do("POST", "/v1/tasks/order-7/retry", ""); got.code != 409 {
		t.Errorf("retry of an unfinished task: %d %s", got.code, got.body)
	}
	if got := p.do("GET", "/v1/tasks?state=running&function=hang", ""); !strings.Contains(got.body, `"order-7"`) {
		t.Errorf("running tasks: %d %s", got.code, got.body)
	}
	if got := p.do("POST", "/v1/tasks/order-7/cancel", ""); got.code != 200 {
		t.Errorf("cancel: %d %s", got.code, got.body)
	}
	if read("/v1/tasks/order-7?wait=25s"); !state.Done || state.Task.State != "TASK_STATE_CANCELLED" {
		t.Errorf("after the cancellation the task is %+v", state)
	}
	p.do("POST", "/v1/functions/sum", "1,2", "Idempotency-Key: order-8", "Prefer: wait=10")
	if got := p.do("GET", "/v1/tasks/order-8/result", ""); got.body != "3" {
		t.Errorf("result: %d %s", got.code, got.body)
	}
	if got := p.do("GET", "/v1/tasks/order-8", ""); !strings.Contains(got.body, `"text": "3"`) {
		t.Errorf("finished task: %s", got.body)
	}
	for path, want := range map[string]int{"/v1/tasks/order-9": 404, "/v1/tasks/order-9/events": 404, "/v1/tasks?state=lost": 400, "/v1/tasks/order-7?wait=x": 400, "/v1/nothing": 404} {
		if got := p.do("GET", path, ""); got.code != want {
			t.Errorf("%s: %d %s, want %d", path, got.code, got.body, want)
		}
	}
}

// TestRPCs_ConnectClient_WorksInEachProtocol makes calls by connect-go's own client.
func TestRPCs_ConnectClient_WorksInEachProtocol(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	h2 := &http.Client{Transport: &http.Transport{Protocols: new(http.Protocols)}}
	h2.Transport.(*http.Transport).Protocols.SetUnencryptedHTTP2(true)
	t.Cleanup(h2.CloseIdleConnections)
	for _, c := range []struct {
		name string
		http connecthttp.HTTPClient
		opts []connecthttp.Option
	}{
		{"Connect", p.Client(), nil},
		{"Connect JSON", p.Client(), []connecthttp.Option{connecthttp.WithProtoJSON()}},
		{"gRPC-Web", p.Client(), []connecthttp.Option{connecthttp.WithGRPCWeb()}},
		{"gRPC", h2, []connecthttp.Option{connecthttp.WithGRPC()}},
	} {
		t.Run(c.name, func(t *testing.T) {
			client := connect.NewClient(connecthttp.NewTransport(c.http, p.URL, c.opts...))
			submit := connect.Spec{Procedure: pb.TaskService_Submit_FullMethodName}
			got := &pb.SubmitResponse{}
			err := client.CallUnary(t.Context(), submit, &pb.SubmitRequest{Function: "sum", Payload: []byte("1,2")}, got)
			if err != nil || string(got.GetResult()) != "3" {
				t.Errorf("sum: %v, %v", got, err)
			}
			err = client.CallUnary(t.Context(), submit, &pb.SubmitRequest{Function: "nobodys", FailFast: true}, got)
			info, retry := detailsOf(err)
			if connect.CodeOf(err) != connect.CodeUnavailable || info.GetReason() != "NO_WORKER" || retry.GetRetryDelay().AsDuration() <= 0 {
				t.Errorf("no worker: %v with %v, %v", err, info, retry)
			}
			short, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			defer cancel()
			hang := &pb.SubmitRequest{Function: "hang"}
			if err := client.CallUnary(short, submit, hang, got); connect.CodeOf(err) != connect.CodeDeadlineExceeded {
				t.Errorf("deadline: %v", err)
			}
			watch := connect.Spec{Procedure: pb.TaskService_WatchTasks_FullMethodName, StreamType: connect.StreamTypeServer}
			stream, err := client.CallServerStream(t.Context(), watch, &pb.WatchTasksRequest{TaskIds: []string{"missing"}})
			if err != nil {
				t.Fatal(err)
			}
			responses := 0
			end := stream.Receive(&pb.WatchTasksResponse{})
			for ; end == nil; end = stream.Receive(&pb.WatchTasksResponse{}) {
				responses++
			}
			if err := stream.Close(); responses != 2 || !errors.Is(end, io.EOF) || err != nil {
				t.Errorf("watch: %d responses, %v, %v", responses, end, err)
			}
		})
	}
}

func detailsOf(err error) (info *errdetails.ErrorInfo, retry *errdetails.RetryInfo) {
	if e, ok := errors.AsType[*connect.Error](err); ok {
		for _, d := range e.Details() {
			switch v, _ := connectproto.UnmarshalErrorDetail(d); v := v.(type) {
			case *errdetails.ErrorInfo:
				info = v
			case *errdetails.RetryInfo:
				retry = v
			}
		}
	}
	return info, retry
}

// TestRPCs_BadJSON_IsRefusedWithTheField: Connect's own codec would run the first task
// without its payload.
func TestRPCs_BadJSON_IsRefusedWithTheField(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	for body, field := range map[string]string{
		`{"function":"sum","txt":"1,2"}`:                                         "txt",
		`{"function":"sum","priority":"high"}`:                                   "priority",
		`{"function":"sum","payload":"###"}`:                                     "payload",
		`{"function":"sum","payload":"` + strings.Repeat("AAAA", 5<<20/4) + `"}`: "payload",
		`{"function":`: "body",
	} {
		got := p.do("POST", pb.TaskService_Submit_FullMethodName, body, "Content-Type: application/json")
		if got.code != 400 || !strings.Contains(got.body, `"field":"`+field+`"`) {
			t.Errorf("%.50s: %d %s, want 400 with the field %s", body, got.code, got.body, field)
		}
	}
	if got := p.do("POST", pb.TaskService_Submit_FullMethodName, `{"function":"sum","text":"1,2"}`, "Content-Type: application/json"); !strings.Contains(got.body, `"text":"3"`) {
		t.Errorf("good JSON: %d %s", got.code, got.body)
	}
}

// TestRPCs_EveryUnaryMethod_IsServed sends an empty request to each method of the
// contract.
func TestRPCs_EveryUnaryMethod_IsServed(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	for _, s := range services {
		for _, m := range s.Methods {
			path := "/" + s.ServiceName + "/" + m.MethodName
			if got := p.do("POST", path, "{}", "Content-Type: application/json"); got.code == 404 && !strings.Contains(got.body, "NOT_FOUND") || got.code >= 500 {
				t.Errorf("%s: %d %s", path, got.code, got.body)
			}
			if route := testkit.Receive(t, "the request is counted", p.seen); !strings.HasPrefix(route, path) {
				t.Errorf("%s was counted as %s", path, route)
			}
		}
	}
}

func TestRPCs_Get_OnlyReads(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	for method, want := range map[string]int{
		pb.TaskService_ListTasks_FullMethodName: http.StatusOK, pb.AdminService_ListWorkers_FullMethodName: http.StatusOK,
		pb.TaskService_Submit_FullMethodName: http.StatusMethodNotAllowed, pb.AdminService_PauseFunction_FullMethodName: http.StatusMethodNotAllowed,
	} {
		if got := p.do("GET", method+"?connect=v1&encoding=json&message=%7B%7D", ""); got.code != want {
			t.Errorf("%s: %d %s, want %d", method, got.code, got.body, want)
		}
	}
}

// TestRequests_WaitLongerThanServerWrites_AreAnswered: the server's limit for a response is
// shorter than a task may take.
func TestRequests_WaitLongerThanServerWrites_AreAnswered(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	server := httptest.NewUnstartedServer(p.border)
	server.Config.WriteTimeout = 50 * time.Millisecond
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	defer server.Close()
	for _, http2 := range []bool{false, true} {
		way := &http.Transport{Protocols: new(http.Protocols)}
		way.Protocols.SetHTTP1(!http2)
		way.Protocols.SetUnencryptedHTTP2(http2)
		req, err := http.NewRequestWithContext(t.Context(), "POST", server.URL+"/v1/functions/hang", strings.NewReader("1"))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Reparto-Timeout", "200ms")
		resp, err := way.RoundTrip(req)
		if err != nil {
			t.Errorf("HTTP/2 %t: %v", http2, err)
		} else if resp.Body.Close(); resp.StatusCode != http.StatusGatewayTimeout {
			t.Errorf("HTTP/2 %t: %s", http2, resp.Status)
		}
		way.CloseIdleConnections()
	}
}

// TestTraceparent_AnyRoute_ReachesTheWorker: browsers and proxies send the header by
// themselves.
func TestTraceparent_AnyRoute_ReachesTheWorker(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	const parent, own = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	for _, c := range []struct{ path, body, want string }{
		{"/v1/functions/trace", "", parent},
		{pb.TaskService_Submit_FullMethodName, `{"function":"trace","text":""}`, `"text":"` + parent},
		{pb.TaskService_Submit_FullMethodName, `{"function":"trace","text":"","metadata":{"traceparent":"` + own + `"}}`, `"text":"` + own},
		{pb.TaskService_RunTask_FullMethodName, `{"task":{"function":"trace"}}`, base64.StdEncoding.EncodeToString([]byte(parent))},
		{pb.TaskService_Enqueue_FullMethodName, `{"tasks":[{"function":"trace","taskId":"a"}]}`, `"taskId":"a"`},
	} {
		if got := p.do("POST", c.path, c.body, "Content-Type: application/json", "Traceparent: "+parent); got.code != 200 || !strings.Contains(got.body, c.want) {
			t.Errorf("%s %s: %d %s, want %s", c.path, c.body, got.code, got.body, c.want)
		}
	}
	if got := p.do("GET", "/v1/tasks/a/result?wait=10s", ""); got.body != parent {
		t.Errorf("an enqueued task: %d %s", got.code, got.body)
	}
}

func TestDrain_LaterRequests_AreToldToTryAgain(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	if err := p.border.Drain(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/v1/functions/sum", pb.TaskService_Submit_FullMethodName} {
		got := p.do("POST", path, "{}", "Content-Type: application/json")
		if got.code != 503 || !strings.Contains(got.body, "stopping") || got.header.Get("Retry-After") != "1" {
			t.Errorf("%s: %d %v %s", path, got.code, got.header, got.body)
		}
	}
}
