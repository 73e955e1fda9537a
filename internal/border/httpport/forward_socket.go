package httpport

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	"reparto/internal/api"
	"reparto/internal/host/listen"
	"reparto/internal/wire"
	"reparto/internal/wire/forward"
	duplex "reparto/internal/wire/relay"
)

// closeWait is how long one side of a WebSocket may go on after the other has closed it.
const closeWait = 2 * time.Second

// asksForWebSocket also knows a handshake from which a proxy has removed Upgrade.
func asksForWebSocket(r *http.Request) bool {
	return namesWebSocket(r) || r.Header.Get("Sec-Websocket-Key") != ""
}

func namesWebSocket(r *http.Request) bool {
	return strings.Contains(strings.ToLower(strings.Join(r.Header["Upgrade"], ",")), "websocket")
}

// checkHandshake refuses a request for a WebSocket after which its connection can't become one.
func checkHandshake(r *http.Request) error {
	switch {
	case r.ProtoMajor != 1 || r.ProtoMinor == 0 || !namesWebSocket(r):
		return badHeader("Upgrade", "is missing, or the request is not of HTTP/1.1: a WebSocket needs both, "+
			"so let your proxy pass on Upgrade and Connection by HTTP/1.1")
	case r.Method != http.MethodGet || r.ContentLength != 0:
		return api.NewRefusal(codes.InvalidArgument, reason.Header, "the handshake of a WebSocket must be a GET without a body")
	}
	return nil
}

// webSocket implements api.RelayCaller. It takes the connection of a handshake once the server has accepted that.
type webSocket struct {
	w      *response
	public forward.Public
	// onOpen is called when the socket has opened.
	onOpen func()
	// passing has the goroutines that call the methods of api.RelayCaller.
	passing sync.WaitGroup
	// settled is closed when conn is set, or when it never will be.
	settled chan struct{}

	mu        sync.Mutex // guards the next two fields until settled is closed
	isSettled bool
	conn      net.Conn // nil unless the socket has opened

	chunks *duplex.Chunks // set with conn; only Recv uses it
	goneAt time.Time      // when a write has first found the caller gone; only write uses it
}

// newWebSocket returns the caller's end of a handshake, and its options for the call. Call end after the call.
func (b *Border) newWebSocket(w *response, p forward.Public, counted api.ServerAnswer) (*webSocket, *api.RelayedMethod) {
	s := &webSocket{w: w, public: p, settled: make(chan struct{})}
	counted.Status = http.StatusSwitchingProtocols
	s.onOpen = func() { b.services.CountForwarded(p.Function, counted) }
	return s, &api.RelayedMethod{Caller: s, Go: s.passing.Go, Draining: b.o.Draining, DrainTimeout: b.o.DrainTimeout}
}

// SendHead answers the handshake.
func (s *webSocket) SendHead(head []byte) error {
	header, err := forward.DecodeUpgrade(head, s.public)
	if err != nil {
		return brokenAnswer(err.Error())
	}
	if err := s.takeConnection(); err != nil {
		return err
	}
	s.onOpen()
	var text strings.Builder
	text.WriteString("HTTP/1.1 101 Switching Protocols\r\n")
	_ = header.Write(&text) // a Builder never fails
	return s.write([]byte(text.String() + "\r\n"))
}

func (s *webSocket) takeConnection() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isSettled {
		return errUnread
	}
	if s.w.status != 0 {
		return brokenAnswer("it accepts a WebSocket after another response")
	}
	conn, buffered, err := http.NewResponseController(s.w).Hijack()
	if err != nil {
		return err
	}
	_ = conn.SetDeadline(time.Time{}) // fails if the caller has left, as the next read then does
	listen.SetUnsentLimit(conn, maxUnsent)
	s.w.status = http.StatusSwitchingProtocols
	s.conn, s.chunks = conn, duplex.NewChunks(afterBuffered(buffered.Reader, conn))
	s.settle()
	return nil
}

// afterBuffered returns the bytes that have arrived with the handshake, and then those of conn.
func afterBuffered(buffered *bufio.Reader, conn net.Conn) io.Reader {
	return io.MultiReader(io.LimitReader(buffered, int64(buffered.Buffered())), conn)
}

// settle needs s.mu.
func (s *webSocket) settle() {
	if !s.isSettled {
		s.isSettled = true
		close(s.settled)
	}
}

// Recv returns the caller's next bytes, or io.EOF once it has closed the socket in any way.
func (s *webSocket) Recv() (wire.Parts, error) {
	<-s.settled
	if s.conn == nil {
		return nil, io.EOF
	}
	if data := s.chunks.Next(); data != nil {
		return wire.Parts{bytes.Clone(data)}, nil
	}
	return nil, io.EOF
}

// Send writes the server's next bytes.
func (s *webSocket) Send(message wire.Parts) error { return s.write(message.Join()) }

// write discards the bytes for a caller that has left, so that the caller's last bytes still reach the server.
func (s *webSocket) write(data []byte) error {
	switch {
	case s.conn == nil:
		return brokenAnswer("it has data before the response to the handshake")
	case !s.goneAt.IsZero() && time.Since(s.goneAt) > closeWait:
		return io.EOF
	case !s.goneAt.IsZero():
		return nil
	}
	_ = s.conn.SetWriteDeadline(time.Now().Add(s.w.limit)) // fails as the write then does
	_, err := s.conn.Write(data)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return errUnread
	}
	if err != nil {
		s.goneAt = time.Now()
	}
	return nil
}

// end closes the socket, and reports whether it had opened. If not, the response is still unwritten. isWhole says that
// the caller is to get all bytes: a plain Close would reset the connection if the caller is still sending.
func (s *webSocket) end(isWhole bool) (hadOpened bool) {
	s.mu.Lock()
	s.settle()
	s.mu.Unlock()
	defer s.passing.Wait()
	if s.conn == nil {
		return false
	}
	if half, canHalfClose := s.conn.(interface{ CloseWrite() error }); isWhole && canHalfClose {
		_ = s.conn.SetDeadline(time.Now().Add(closeWait)) // these fail if the caller has left
		_ = half.CloseWrite()
		s.passing.Wait()
		_, _ = io.Copy(io.Discard, s.conn)
	}
	_ = listen.Socket(s.conn).Close() // first, since TLS would wait to announce the end
	_ = s.conn.Close()                // so that it no longer counts
	return true
}
