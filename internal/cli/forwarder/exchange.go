package forwarder

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"net/url"
	"strings"
	"sync/atomic"
)

// exchange follows one request through the transport.
type exchange struct {
	// conn is the last connection that the request has had. While it is nil, no server can have got the request.
	conn atomic.Pointer[serverConn]
	// received has the first bytes from conn, up to the end of the response's head at least.
	received *bytes.Buffer
}

type exchangeKey struct{}

// trace returns the context for the request.
func (e *exchange) trace(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(context.WithValue(ctx, exchangeKey{}, e), &httptrace.ClientTrace{
		GotConn: func(info httptrace.GotConnInfo) {
			conn := info.Conn.(*serverConn)
			e.received = new(bytes.Buffer)
			conn.copyTo.Store(e.received)
			e.conn.Store(conn)
		},
		PutIdleConn: func(error) { e.conn.Load().beforeRead.Store(nil) }, // further reads are for the next request
	})
}

// errRepeat means that a kept connection has closed without an answer, and that the request may be repeated.
var errRepeat = errors.New("the request needs another connection")

// refuseRepeat is a Transport.Proxy that selects no proxy. The transport calls it before each try, and would otherwise
// repeat a request on each connection that it has kept.
func refuseRepeat(req *http.Request) (*url.URL, error) {
	e, isTraced := req.Context().Value(exchangeKey{}).(*exchange)
	if isTraced && e.conn.Load() != nil {
		return nil, errRepeat
	}
	return nil, nil
}

// gotHead must be called before the first read of a body. It gives the response its header Connection back, which the
// transport deletes if that says close, although it may name further headers.
func (e *exchange) gotHead(resp *http.Response) {
	e.conn.Load().copyTo.CompareAndSwap(e.received, nil)
	if !resp.Close {
		return
	}
	heads := textproto.NewReader(bufio.NewReaderSize(e.received, 512))
	for isInterim := true; isInterim; {
		statusLine, _ := heads.ReadLine() // the transport has read the same bytes without an error
		header, _ := heads.ReadMIMEHeader()
		_, status, _ := strings.Cut(statusLine, " ")
		isInterim = strings.HasPrefix(strings.TrimSpace(status), "1")
		resp.Header["Connection"] = header["Connection"]
	}
}

// beforeWait has f called if the response's body needs bytes that have not been read from the connection yet. Call it
// before the first read of a body.
func (e *exchange) beforeWait(f func()) { e.conn.Load().beforeRead.Store(&f) }
