package forwarder

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"

	"reparto/internal/wire/forward"
)

// isMCPEvents reports whether a response is the stream by which an MCP client listens to its server. That stream never
// ends by itself, but MCP lets a server end it at any time, and the client then opens it again.
func isMCPEvents(r forward.Request, resp *http.Response) bool {
	isEvents := strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream")
	isOfSession := r.Method == http.MethodGet && r.Header.Get(forward.MCPSession) != ""
	return isEvents && isOfSession && resp.ContentLength < 0
}

// endableBody is the body of a response that the worker may end as if the server had.
type endableBody struct {
	io.ReadCloser
	conn    *serverConn
	isEnded atomic.Bool
}

// end may be called beside Read.
func (b *endableBody) end() {
	b.isEnded.Store(true)
	_ = b.conn.Close() // fails if the server has closed it
}

func (b *endableBody) Read(buffer []byte) (int, error) {
	n, err := b.ReadCloser.Read(buffer)
	if err != nil && b.isEnded.Load() {
		err = io.EOF
	}
	return n, err
}
