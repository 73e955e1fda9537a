// Package heads limits the number of headers of HTTP requests. net/http limits only their bytes, and a short header
// takes ten times its bytes in memory.
//
//	server := &http.Server{Handler: pages, ConnContext: connContext, ConnState: connState, MaxHeaderBytes: 64 << 10}
//	heads.Limit(server)
//	server.Serve(heads.Listener(l))
package heads

import (
	"context"
	"fmt"
	"net"
	"net/http"
)

// Max is the largest number of headers of a request.
const Max = 256

type connKey struct{}

// Limit makes a server answer 431 to requests with more than Max headers. Call it after setting the server's Handler,
// ConnContext and ConnState. Unless the server's listener is from this package, a request is refused only
// once all its headers have arrived.
func Limit(s *http.Server) {
	next, connContext, connState := s.Handler, s.ConnContext, s.ConnState
	s.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(connContext(ctx, c), connKey{}, c)
	}
	s.ConnState = func(c net.Conn, state http.ConnState) {
		if state == http.StateIdle {
			expectHead(c, true)
		}
		connState(c, state)
	}
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		expectHead(r.Context().Value(connKey{}), false)
		n := count(r)
		if n <= Max {
			next.ServeHTTP(w, r)
			return
		}
		if r.ProtoMajor == 1 { // otherwise the server would first wait for the body
			w.Header().Set("Connection", "close")
		}
		message := fmt.Sprintf("the request has %d headers: send at most %d", n, Max)
		http.Error(w, message, http.StatusRequestHeaderFieldsTooLarge)
	})
}

// count returns the number of headers of a request, with the trailers that it announces.
func count(r *http.Request) int {
	n := len(r.Trailer)
	for _, values := range r.Header {
		n += len(values)
	}
	return n
}
