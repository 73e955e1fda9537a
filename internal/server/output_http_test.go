package server

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/output"
	"reparto/internal/test/testkit"
)

// withHTTP starts a balancer with an HTTP port, whose task has two attempts. The second still runs.
func withHTTP(t *testing.T, o Options) *outputScene {
	t.Helper()
	t.Parallel()
	o.HTTP.Address, o.Dispatch.Balance.Backoff = "127.0.0.1:0", time.Millisecond
	b := namedBalancer(t, "a", o)
	s := &outputScene{T: t, holder: b, door: b, at: b}
	s.run()
	s.w.Send(1, "a\r\nb\n\ndata: c", "log line")
	s.w.Finish(2, &pb.Failure{Retry: true})
	s.w.AwaitTask()
	s.w.Send(3, "\xff", "50% half")
	s.w.AwaitAck(4)
	return s
}

func (s *outputScene) url() string { return "http://" + s.door.s.HTTPAddr().String() }

// events requests the task's output, and returns the status and the body.
func (s *outputScene) events(query, lastEvent string) (int, io.Reader) {
	s.Helper()
	req, err := http.NewRequestWithContext(s.Context(), http.MethodGet, s.url()+"/v1/tasks/t/output"+query, nil)
	if err != nil {
		s.Fatal(err)
	}
	req.Header.Set("Last-Event-ID", lastEvent)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { _ = resp.Body.Close() })
	return resp.StatusCode, resp.Body
}

func (s *outputScene) wantEvents(query, lastEvent string, want ...string) {
	s.Helper()
	code, body := s.events(query, lastEvent)
	all, err := io.ReadAll(body)
	if got := strings.ReplaceAll(string(all), ": still here\n\n", ""); err != nil || code != http.StatusOK || got != strings.Join(want, "") {
		s.Errorf("%s after %q: %d, %v:\n%s\nwant:\n%s", query, lastEvent, code, err, got, strings.Join(want, ""))
	}
}

func TestOutputEvents_AfterEachEvent_ContinueWithTheNext(t *testing.T) {
	s := withHTTP(t, Options{})
	var ids, events []string
	for _, e := range [][3]string{
		{"1:1", "data", `{"text":"a\r\nb\n\ndata: c"}`},
		{"1:2", "log", `{"text":"line"}`},
		{"2:0", "restarted", `{"attempt":2}`},
		{"2:2", "skipped", `{"items":2}`},
		{"2:3", "data", `{"base64":"/w=="}`},
		{"2:4", "progress", `{"percent":50,"message":"half"}`},
	} {
		ids, events = append(ids, e[0]), append(events, fmt.Sprintf("id: %s\nevent: %s\ndata: %s\n\n", e[0], e[1], e[2]))
	}
	s.wantEvents("?follow=false", "", events...)
	for i, id := range ids {
		s.wantEvents("?follow=false&after=1:1", id, events[i+1:]...)
	}
	s.wantEvents("?follow=false&after=2:2&kind=data,log", "", events[4], "id: 2:4\n\n")

	_, body := s.events("", "2:4")
	s.w.Send(5, "live")
	lines := bufio.NewReader(body)
	for line, err := "", error(nil); line != `data: {"text":"live"}`+"\n"; line, err = lines.ReadString('\n') {
		if err != nil {
			t.Fatal(err)
		}
	}
	s.w.Finish(5, nil)
	if rest, err := io.ReadAll(lines); err != nil || !strings.Contains(string(rest), "id: done\nevent: task\n") || !strings.Contains(string(rest), `"text":"done"`) {
		t.Errorf("the stream ends with %q, %v", rest, err)
	}
	if code, _ := s.events("", "done"); code != http.StatusNoContent {
		t.Errorf("after the outcome a browser gets %d, and connects for ever", code)
	}
}

func TestReadOutput_BadRequests_AreRefused(t *testing.T) {
	s := withHTTP(t, Options{})
	for _, query := range []string{"?after=7", "?after=1:1&after=1:2", "?kind=logs", "?kind=", "?follow=perhaps", "?kinds=log"} {
		if code, _ := s.events(query, ""); code != http.StatusBadRequest {
			t.Errorf("%s: %d", query, code)
		}
	}
	for req, want := range map[*pb.ReadOutputRequest]codes.Code{
		{TaskId: "unknown", Follow: true}:        codes.NotFound,
		{}:                                       codes.InvalidArgument,
		{TaskId: "t", Kinds: []pb.OutputKind{0}}: codes.InvalidArgument,
		{TaskId: "t", Kinds: []pb.OutputKind{9}}: codes.InvalidArgument,
	} {
		stream, err := pb.NewTaskServiceClient(s.door.conn).ReadOutput(t.Context(), req)
		if err == nil {
			_, err = stream.Recv()
		}
		if status.Code(err) != want {
			t.Errorf("%v: %v; want %v", req, err, want)
		}
	}
}

func TestReadOutput_ConnectAndGRPCWeb_GetTheItems(t *testing.T) {
	s := withHTTP(t, Options{})
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for name, protocol := range map[string]connecthttp.Option{"Connect": connecthttp.WithProtoJSON(), "gRPC-Web": connecthttp.WithGRPCWeb()} {
		c := connect.NewClient(connecthttp.NewTransport(web, s.url(), protocol))
		read := connect.Spec{Procedure: pb.TaskService_ReadOutput_FullMethodName, StreamType: connect.StreamTypeServer}
		stream, err := c.CallServerStream(t.Context(), read, &pb.ReadOutputRequest{TaskId: "t", After: "1:1"})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for err == nil {
			resp := &pb.ReadOutputResponse{}
			if err = stream.Receive(resp); err == nil {
				got = append(got, fmt.Sprint(resp.GetPosition(), " ", len(resp.GetItems())))
			}
		}
		if want := []string{"1:1 0", "1:2 1", "2:4 2"}; !errors.Is(err, io.EOF) || !slices.Equal(got, want) {
			t.Errorf("%s: %q, %v; want %q", name, got, err, want)
		}
		_ = stream.Close()
	}
}

func TestReadOutput_ClientDoesNotRead_IsEndedAndSlowsNoWorker(t *testing.T) {
	s := withHTTP(t, Options{Dispatch: dispatch.Options{SendLimit: 2 * time.Second}})
	conn, err := grpc.NewClient(s.door.s.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(64<<10))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	r := testkit.ReadOutput(t, conn, &pb.ReadOutputRequest{TaskId: "t", Follow: true})
	for n := uint64(5); n < 200; n += 8 {
		s.w.Send(n, slices.Repeat([]string{strings.Repeat("x", output.MaxItem)}, 8)...)
		s.w.AwaitAck(n + 7)
	}
	testkit.Eventually(t, "the reader is ended", func() bool { return s.door.s.dispatch.Outputs().Stats().Readers == 0 })
	line := r.Next()
	for !strings.HasPrefix(line, "rpc error") && line != "end" {
		line = r.Next()
	}
	if !strings.Contains(line, "Aborted") {
		t.Errorf("the stream ends with %s", line)
	}
}

func TestWork_TooManyItemsInAFrame_EndsOnlyThatSession(t *testing.T) {
	testkit.Slow(t)
	s := withHTTP(t, Options{})
	for _, n := range []int{16385, 1 << 18} { // the second is refused before it is decoded
		stream, _ := testkit.Register(t.Context(), t, s.at.conn, &pb.Register{Functions: []string{"g"}, Slots: 1})
		_ = stream.Send(&pb.WorkRequest{Output: []*pb.Output{{Token: 1, Items: slices.Repeat([]*pb.OutputItem{{}}, n)}}})
		frame, err := stream.Recv()
		for frame.GetHeartbeat() != nil {
			frame, err = stream.Recv()
		}
		if status.Code(err) != codes.InvalidArgument {
			t.Errorf("%d items: %v", n, err)
		}
	}
	s.w.Finish(4, nil)
	s.follow("2:4").Want("SUCCEEDED")
}

func TestWork_TokenOfAnotherWorker_AddsNoOutput(t *testing.T) {
	s := withHTTP(t, Options{})
	stream, _ := testkit.Register(t.Context(), t, s.at.conn, &pb.Register{Functions: []string{"f"}, Slots: 1})
	item := &pb.OutputItem{Number: 5, Content: &pb.OutputItem_Log{Log: "forged"}}
	_ = stream.Send(&pb.WorkRequest{Output: []*pb.Output{{Token: s.w.Task.GetToken(), Items: []*pb.OutputItem{item}}}})
	if frame, err := stream.Recv(); len(frame.GetOutputAcks()) != 1 {
		t.Fatalf("got %v, %v; want an acknowledgement", frame, err)
	}
	s.w.Send(5, "own")
	s.follow("2:4").Want("2:5 own")
}

func TestOutputEvents_NoItemComes_SendSignsOfLife(t *testing.T) {
	t.Parallel()
	b := namedBalancer(t, "a", Options{HTTP: HTTP{Address: "127.0.0.1:0"}, Dispatch: dispatch.Options{Heartbeat: 20 * time.Millisecond}})
	if _, err := pb.NewTaskServiceClient(b.conn).Enqueue(t.Context(), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{TaskId: "t", Function: "f"}}}); err != nil {
		t.Fatal(err)
	}
	_, body := (&outputScene{T: t, door: b}).events("", "")
	want := strings.Repeat(": still here\n\n", 4)
	if got, err := io.ReadAll(io.LimitReader(body, int64(len(want)))); string(got) != want {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestReadOutput_BalancerStops_EndsTheStream(t *testing.T) {
	s := withHTTP(t, Options{Store: "file:" + t.TempDir()})
	r := s.follow("2:4")
	_ = s.door.stop()
	if line := r.Next(); !strings.Contains(line, "Unavailable") {
		t.Errorf("the stream ends with %s", line)
	}
}
