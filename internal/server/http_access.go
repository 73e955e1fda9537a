package server

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"

	"reparto/internal/api/admission"
	"reparto/internal/border/httpport"
)

// statusOf maps each kind of refusal to its HTTP status.
var statusOf = [...]int{
	admission.Unauthenticated: http.StatusUnauthorized, admission.Denied: http.StatusForbidden,
	admission.OverLimit: http.StatusTooManyRequests, admission.Unavailable: http.StatusServiceUnavailable,
}

// permit serves a page only to callers that have the right to it. They are identified and
// limited in the same way as gRPC callers.
func (s *Server) permit(right admission.Right, page http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, caller, err := s.admit(right, r)
		if err == nil {
			defer caller.Leave()
			page.ServeHTTP(w, r)
			return
		}
		refused, ok := errors.AsType[*admission.Refusal](err)
		if !ok {
			return // the caller has disconnected
		}
		s.o.Log.Warn("HTTP request refused", "reason", refused.Reason, "path", r.URL.Path[:min(len(r.URL.Path), 100)], "principal", admission.From(ctx).Principal(), "remote", r.RemoteAddr, "error", err,
			"member", admission.From(ctx).Member())
		if refused.Kind == admission.Unauthenticated {
			w.Header().Set("WWW-Authenticate", `Bearer realm="reparto"`)
		}
		say(w, statusOf[refused.Kind], refused.Reason+": "+refused.Message)
	})
}

func (s *Server) admit(right admission.Right, r *http.Request) (context.Context, *admission.Caller, error) {
	shown := httpport.CallerOf(r).Credentials()
	return s.services.Admission().Admit(r.Context(), admission.Request{Credentials: shown, Remote: r.RemoteAddr, Right: right})
}

// reportRequests reports each request to its connection, so that a full balancer knows which one to evict.
func reportRequests(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn := admission.ConnectionAt(httpport.LocalAddr(r.Context()))
		conn.BeginRequest()
		defer conn.EndRequest()
		next.ServeHTTP(w, r)
	})
}

// httpErrors logs errors of net/http, such as failed handshakes, under one message.
type httpErrors struct{ log *slog.Logger }

func (e httpErrors) Write(line []byte) (int, error) {
	e.log.Warn("HTTP connection failed", "error", strings.TrimSpace(string(line)))
	return len(line), nil
}
