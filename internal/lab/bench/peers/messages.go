package main

import (
	"bytes"
	"context"
	"net/http"

	"github.com/coder/websocket"
	testpb "google.golang.org/grpc/interop/grpc_testing"
)

// openStreams is how many streams or sockets each row of the table of messages keeps open.
const openStreams = 64

const socketPath = "/socket"

// messagesTable compares messages on streams that stay open. A call is a message and its echo, so it counts as two.
func messagesTable(z scale) table {
	smallTrip, largeTrip := column{"round trip", duration}, column{"round trip of 1 MiB", duration}
	smallRate := column{"64 streams, messages a second", count}
	smallCost, largeCost := column{"processor time for a message", duration}, column{"for 1 MiB", duration}
	const byGRPC, bySocket = "gRPC | ", "WebSocket | "
	return table{
		name: "messages", head: "stream | in front",
		columns: []column{smallTrip, smallRate, largeTrip, smallCost, largeCost},
		paired: &pairing{passes: z.count(4), loads: []sliceLoad{
			{1, smallPayload, func(rate, _ float64) cells { return cells{smallTrip.title: 1e6 / rate} }},
			{openStreams, smallPayload, func(rate, cost float64) cells {
				return cells{smallRate.title: 2 * rate, smallCost.title: cost / 2}
			}},
			{1, largePayload, func(rate, cost float64) cells {
				return cells{largeTrip.title: 1e6 / rate, largeCost.title: cost / 2}
			}},
		}},
		rows: []row{
			{name: byGRPC + noFrontName, start: streamMessages(noGRPCFront)},
			{name: byGRPC + haproxyName, start: streamMessages(haproxyGRPC(1))},
			{name: byGRPC + plainStubName, start: streamMessages(servicesFront(balancerProgram(), self))},
			{name: byGRPC + forwardName, start: streamMessages(forwardGRPC)},
			{name: bySocket + noFrontName, start: socketMessages(noFront)},
			{name: bySocket + haproxyName, start: socketMessages(haproxyFront)},
			{name: bySocket + forwardName, start: socketMessages(forwardFront())},
		},
	}
}

func streamMessages(start grpcFrontStarter) contenderStarter {
	return func(ctx context.Context, s *stage) (contender, error) {
		stubs, pids, err := s.startStubs(ctx, start, dialPlain)
		if err != nil {
			return contender{}, err
		}
		streams := make([]testpb.BenchmarkService_StreamingCallClient, openStreams)
		for i := range streams {
			streams[i], err = stubs[i%len(stubs)].StreamingCall(ctx) // ends with the stage
			if err != nil {
				return contender{}, err
			}
		}
		call := func(_ context.Context, caller int, payload []byte) ([]byte, error) {
			_ = streams[caller].Send(request(payload)) // Recv returns the cause of an error
			response, err := streams[caller].Recv()
			return response.GetPayload().GetBody(), err
		}
		return contender{call, pids}, nil
	}
}

func socketMessages(start frontStarter) contenderStarter {
	return func(ctx context.Context, s *stage) (contender, error) {
		f, err := start(ctx, s)
		if err == nil {
			err = awaitReply(ctx, f.replyURL)
		}
		if err != nil {
			return contender{}, err
		}
		sockets := make([]*socket, openStreams)
		for i := range sockets {
			conn, _, err := websocket.Dial(ctx, f.socketURL, nil)
			if err != nil {
				return contender{}, err
			}
			s.onEnd(func() { _ = conn.CloseNow() })
			sockets[i] = newSocket(conn)
		}
		call := func(ctx context.Context, caller int, payload []byte) ([]byte, error) {
			if err := sockets[caller].Write(ctx, websocket.MessageBinary, payload); err != nil {
				return nil, err
			}
			return sockets[caller].next(ctx)
		}
		return contender{call, f.pids}, nil
	}
}

// socket is a WebSocket that reads all messages into one buffer.
type socket struct {
	*websocket.Conn
	message bytes.Buffer
}

func newSocket(conn *websocket.Conn) *socket {
	conn.SetReadLimit(largePayload)
	return &socket{Conn: conn}
}

// next returns a message, which is valid until the next call.
func (s *socket) next(ctx context.Context) ([]byte, error) {
	_, message, err := s.Reader(ctx)
	if err != nil {
		return nil, err
	}
	s.message.Reset()
	_, err = s.message.ReadFrom(message)
	return s.message.Bytes(), err
}

// echoSocket returns each message of a WebSocket.
func echoSocket(w http.ResponseWriter, r *http.Request) {
	conn, err := websocket.Accept(w, r, nil)
	if err != nil { // Accept has answered
		return
	}
	defer func() { _ = conn.CloseNow() }()
	for s := newSocket(conn); err == nil; {
		var message []byte
		message, err = s.next(r.Context())
		if err == nil {
			err = s.Write(r.Context(), websocket.MessageBinary, message)
		}
	}
}
