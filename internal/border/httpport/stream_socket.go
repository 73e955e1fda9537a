package httpport

import (
	"context"
	"net"
	"net/http"
	"time"

	"reparto/internal/api"
	"reparto/internal/host/listen"
)

// maxUnsent is how many bytes of a streamed answer may wait in the kernel. Without a limit, Linux takes up to 4 MiB
// for each caller that does not read, which no account counts.
const maxUnsent = 64 << 10

// largeWrite is how much of a forwarded body is written at once. A write costs far more than copying a piece.
const largeWrite = 128 << 10

type connKey struct{}

// ConnContext is for http.Server.ConnContext. It lets a Border limit what the kernel holds of a streamed answer.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// streamSocket is the connection of a streamed answer. Its zero value does nothing.
type streamSocket struct {
	conn    net.Conn
	written int
}

// limitUnsent applies maxUnsent to the response.
func (w *response) limitUnsent(r *http.Request) {
	if r.ProtoMajor == 1 { // HTTP/2 has a window for each answer, and its connection serves others too
		w.socket.conn, _ = r.Context().Value(connKey{}).(net.Conn)
	}
}

// streamOptions prepares the response for the pieces of a call, and returns the options of that call.
func (w *response) streamOptions(r *http.Request) api.StreamOptions {
	w.limitUnsent(r)
	o := api.StreamOptions{Interrupt: w.interrupt, SetDeadline: w.bePatientUntil}
	if r.Pattern == forwardRoute { // its timeout is long by default, and a server has few slots
		o.IdleLimit, o.Delivered = w.limit, func() uint64 { return listen.Delivered(w.socket.conn) }
		if w.socket.conn != nil { // otherwise only the end of a write shows that its caller reads
			o.BatchBytes = largeWrite
		}
	}
	return o
}

// bePatientUntil lets the following writes block until after the deadline of a call. The margin lets the call end at
// its timeout: a write that fails would end it as if its caller had left.
func (w *response) bePatientUntil(deadline time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.patientUntil = deadline.Add(time.Second)
}

// interrupt makes a write that blocks fail. It may be called beside that write.
func (w *response) interrupt(error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.patientUntil = time.Time{}
	_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now()) // fails only in tests with a recorder
}

// count sets the limit once an answer is large enough to reach it.
func (s *streamSocket) count(bytes int) {
	wasLimited := s.isLimited()
	s.written += bytes
	if s.isLimited() && !wasLimited {
		listen.SetUnsentLimit(s.conn, maxUnsent)
	}
}

func (s *streamSocket) isLimited() bool { return s.conn != nil && s.written > maxUnsent }

// end removes the limit. The next response on the connection may have one time limit for all its bytes.
func (s *streamSocket) end() {
	if s.isLimited() {
		listen.SetUnsentLimit(s.conn, 0)
	}
}
