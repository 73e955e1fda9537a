package server

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"reparto/client/admin"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// answerLines reads a call of StreamCall as lines: each piece, and then "= RESULT", "failed REASON" or the error.
type answerLines struct {
	t      *testing.T
	stream grpc.ServerStreamingClient[pb.StreamCallResponse]
	leave  func()
	lines  []string
	// outcome is set once it has come, and signs counts the empty responses.
	outcome *pb.SubmitResponse
	signs   int
}

func (b *linked) streamCall(t *testing.T, req *pb.SubmitRequest) *answerLines {
	t.Helper()
	ctx, leave := context.WithCancel(t.Context())
	stream, err := pb.NewTaskServiceClient(b.conn).StreamCall(ctx, req)
	if err != nil {
		t.Fatal(err)
	}
	return &answerLines{t: t, stream: stream, leave: leave}
}

func codeWithReason(err error) string {
	text := status.Code(err).String()
	for _, detail := range status.Convert(err).Details() {
		if info, is := detail.(*errdetails.ErrorInfo); is {
			text += " " + info.GetReason()
		}
	}
	return text
}

func (a *answerLines) next() string {
	defer time.AfterFunc(time.Hour, a.leave).Stop()
	for len(a.lines) == 0 {
		m, err := a.stream.Recv()
		if errors.Is(err, io.EOF) {
			return "end"
		}
		if err != nil {
			return codeWithReason(err)
		}
		for _, p := range m.GetPieces() {
			if _, isText := p.GetContent().(*pb.Piece_Text); isText {
				a.lines = append(a.lines, "text "+p.GetText())
			} else {
				a.lines = append(a.lines, string(p.GetData()))
			}
		}
		a.outcome = m.GetOutcome()
		switch {
		case a.outcome.GetFailure() != nil:
			a.lines = append(a.lines, "failed "+a.outcome.GetFailure().GetReason())
		case a.outcome != nil:
			a.lines = append(a.lines, "= "+string(a.outcome.GetResult())+a.outcome.GetText())
		case len(a.lines) == 0:
			a.signs++
		}
	}
	line := a.lines[0]
	a.lines = a.lines[1:]
	return line
}

func (a *answerLines) want(lines ...string) {
	a.t.Helper()
	for _, want := range lines {
		if got := a.next(); got != want {
			a.t.Fatalf("the answer has %.200q; want %.200q", got, want)
		}
	}
}

// streamScene is a call that streams from an Emitter. The caller is at door, and the worker at at.
type streamScene struct {
	*testing.T
	door, at *linked
	w        *testkit.Emitter
	answer   *answerLines
}

func (s *streamScene) begin() {
	s.Helper()
	s.answer = s.door.streamCall(s.T, &pb.SubmitRequest{Function: "f"})
	s.w = testkit.IdleEmitter(s.T, "w")
	s.w.RunID = "run"
	s.w.Connect(s.at.conn)
	if s.w.AwaitTask(); !s.w.Task.GetTakesOutput() {
		s.Fatal("the assignment takes no output")
	}
}

// streaming runs a test in simulated time, with the worker at the caller's balancer and behind a link.
func streaming(t *testing.T, test func(*streamScene)) {
	for _, name := range []string{"direct", "link"} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, at *site) {
				s := &streamScene{T: t, door: at.linked("a", Options{})}
				if s.at = s.door; name == "link" {
					s.at = at.linked("b", Options{})
				}
				s.begin()
				test(s)
			})
		})
	}
}

func passesPieces(s *streamScene) {
	s.w.Send(1, "a", "log line", "50% half")
	s.answer.want("a")
	s.w.AwaitAck(3)
	s.w.Send(2, "log repeated", "1% repeated", "\xff", "")
	s.w.Finish(5, nil)
	s.answer.want("\xff", "", "= done", "end")
}

func TestStreamCall_Items_PassOnlyDataOnceAndInOrder(t *testing.T) { streaming(t, passesPieces) }

func TestStreamCall_LinkOnRealServers_PassesPieces(t *testing.T) {
	testkit.Long(t)
	t.Run("RabbitMQ", func(t *testing.T) {
		o := Options{Link: Link{URL: servers.SharedRabbitMQ(t).URL("")}}
		s := &streamScene{T: t, door: namedBalancer(t, "a", o), at: namedBalancer(t, "b", o)}
		s.begin()
		passesPieces(s)
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		all := sharing(t, 2, Options{Link: Link{URL: StoreLink}})
		s := &streamScene{T: t, door: all[0], at: all[1]}
		s.begin()
		passesPieces(s)
	})
}

func TestStreamCall_NoPieceForLong_SendsSignsOfLife(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		answer := at.balancer("a", Options{}).streamCall(t, &pb.SubmitRequest{Function: "f", Timeout: durationpb.New(100 * time.Second)})
		if answer.want("DeadlineExceeded TASK_EXPIRED"); answer.signs < 6 || answer.signs > 8 {
			t.Errorf("%d signs of life came in 100 s", answer.signs)
		}
	})
}

func TestStreamCall_PiecesKeepComing_SendsNoSignOfLife(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		answer := b.streamCall(t, &pb.SubmitRequest{Function: "f", Timeout: durationpb.New(100 * time.Second)})
		w := testkit.NewEmitter(t, b.conn, "w")
		for i := range uint64(4) {
			w.Send(i+1, "x")
			time.Sleep(5 * time.Second)
		}
		w.Finish(4, nil)
		if answer.want("x", "x", "x", "x", "= done"); answer.signs > 0 {
			t.Errorf("%d signs of life came between the pieces", answer.signs)
		}
	})
}

func TestStreamCall_InputIsText_PiecesAreTextIfTheyCan(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		answer := b.streamCall(t, &pb.SubmitRequest{Function: "f", OptionalText: &pb.SubmitRequest_Text{Text: "hi"}})
		w := testkit.NewEmitter(t, b.conn, "w")
		w.Send(1, "é", "\xc3")
		w.Finish(2, nil)
		answer.want("text é", "\xc3", "= done")
	})
}

func TestStreamCall_WhatCannotWork_IsRefused(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		a, _ := at.pair(Options{})
		for name, limits := range map[string]admin.FunctionLimits{
			"ordered": {KeyOrder: admin.StrictOrder}, "homed": {MaxRunning: 1, Scope: admin.ScopeCluster},
		} {
			if err := admin.New(a.Client).SetFunctionLimits(t.Context(), name, limits); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(5 * time.Second)
		for _, c := range []struct {
			req  *pb.SubmitRequest
			want string
		}{
			{&pb.SubmitRequest{Function: "f", TaskId: "t"}, "InvalidArgument TASK_ID"},
			{&pb.SubmitRequest{Function: "f", Linger: durationpb.New(time.Second)}, "InvalidArgument LINGER"},
			{&pb.SubmitRequest{Function: "f", PayloadRef: "r"}, "InvalidArgument PAYLOAD_REF"},
			{&pb.SubmitRequest{Function: "ordered"}, "InvalidArgument FUNCTION"},
			{&pb.SubmitRequest{Function: "homed"}, "InvalidArgument FUNCTION"},
			{&pb.SubmitRequest{Function: "f", FailFast: true}, "Unavailable NO_WORKER"},
		} {
			a.streamCall(t, c.req).want(c.want)
		}
	})
}

func TestStreamCall_DrainTimeoutPasses_SaysThatTheAnswerIsNotWhole(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{DrainTimeout: time.Second})
		s := &streamScene{T: t, door: b, at: b}
		s.begin()
		s.w.Send(1, "a")
		s.answer.want("a")
		_ = b.stop() // it reports the unfinished task
		if _, err := s.answer.stream.Recv(); codeWithReason(err) != "Unavailable DRAINING" || !strings.Contains(err.Error(), "a part of the answer") {
			t.Errorf("got %v", err)
		}
	})
}

func TestStreamCall_BalancerStops_FinishesTheAnswer(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		s := &streamScene{T: t, door: b, at: b}
		s.begin()
		s.w.Send(1, "a")
		s.answer.want("a")
		stopped := make(chan error)
		go func() { stopped <- b.stop() }()
		time.Sleep(3 * time.Second)
		s.w.Send(2, "b")
		s.w.Finish(2, nil)
		s.answer.want("b", "= done")
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	})
}
