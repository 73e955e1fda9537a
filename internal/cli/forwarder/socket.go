package forwarder

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"reparto/gen/reason"
	"reparto/internal/wire/relay"
)

// closeWait is how long a server may keep a WebSocket open after its caller has closed it.
const closeWait = 2 * time.Second

// relaySocket passes bytes both ways after the server has accepted a WebSocket, until either side closes it.
func (h handler) relaySocket(ctx context.Context, e *exchange, resp *http.Response, a addresses) error {
	head, err := h.headOf(resp, a).EncodeUpgrade(a.public(), h.dropped)
	if err != nil {
		return h.fail(ctx, reason.HandlerError, "the server's answer to a WebSocket's handshake is not valid", err)
	}
	server := e.conn.Load()
	open := ctx.Value(relay.OpenerKey{}).(relay.Opener)
	return open(func(ctx context.Context, caller *relay.Conn) {
		stop := context.AfterFunc(ctx, func() { _ = server.Close() })
		defer stop()
		var passing sync.WaitGroup
		passing.Go(func() { passToServer(caller, server) })
		passToCaller(head, resp.Body, caller) // the body has the bytes that have arrived with the head
		passing.Wait()
	})
}

// passToServer returns when the caller has closed the socket, or the call has ended.
func passToServer(caller *relay.Conn, server *serverConn) {
	for {
		kind, data, err := caller.Recv()
		switch {
		case err != nil:
			_ = server.Close()
			return
		case kind == relay.End: // Close would reset the connection, and the server could lose the last bytes
			server.closeWrite()
			_ = server.SetReadDeadline(time.Now().Add(closeWait)) // fails only if it is closed
			return
		case kind == relay.Data:
			_, _ = server.Write(data) // passToCaller finds the connection closed too
		}
	}
}

// passToCaller returns when the server has closed the socket, or the call has ended.
func passToCaller(head []byte, server io.Reader, caller *relay.Conn) {
	chunks := relay.NewChunks(server)
	err := caller.Send(relay.Head, head)
	for err == nil {
		data := chunks.Next()
		if data == nil {
			_ = caller.Send(relay.End, nil) // the Opener gets the error too
			return
		}
		err = caller.Send(relay.Data, data)
	}
}
