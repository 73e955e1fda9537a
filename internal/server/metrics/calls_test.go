package metrics

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func wantSamples(t *testing.T, m *Metrics, samples ...string) {
	t.Helper()
	page := httptest.NewRecorder()
	promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{}).ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/", nil))
	for _, sample := range samples {
		if !strings.Contains(page.Body.String(), "\n"+sample+"\n") {
			t.Errorf("the page lacks %s", sample)
		}
	}
}

func TestCalls_UnaryCalls_AreCountedByCode(t *testing.T) {
	m := New(Build{})
	unary, _ := m.Interceptors()
	for _, err := range []error{
		nil, nil, status.Error(codes.NotFound, "no task"), fmt.Errorf("wait: %w", context.Canceled), errors.New("broken"),
	} {
		handle := func(context.Context, any) (any, error) { return nil, err }
		_, got := unary[0](t.Context(), nil, &grpc.UnaryServerInfo{FullMethod: "/s/M"}, handle)
		if !errors.Is(got, err) {
			t.Errorf("the call returned %v, want %v", got, err)
		}
	}
	for _, other := range []string{"/s/Other", "/other/M"} {
		succeed := func(context.Context, any) (any, error) { return struct{}{}, nil }
		_, _ = unary[0](t.Context(), nil, &grpc.UnaryServerInfo{FullMethod: other}, succeed)
	}
	const labels = `grpc_method="M",grpc_service="s",grpc_type="unary"}`
	wantSamples(t, m,
		`grpc_server_started_total{grpc_method="Other",grpc_service="s",grpc_type="unary"} 1`,
		`grpc_server_started_total{`+labels+` 5`,
		`grpc_server_handled_total{grpc_code="OK",`+labels+` 2`,
		`grpc_server_handled_total{grpc_code="NotFound",`+labels+` 1`,
		`grpc_server_handled_total{grpc_code="Canceled",`+labels+` 1`,
		`grpc_server_handled_total{grpc_code="Unknown",`+labels+` 1`,
		`grpc_server_msg_received_total{`+labels+` 5`,
		`grpc_server_msg_sent_total{`+labels+` 2`,
		`grpc_server_handling_seconds_count{`+labels+` 5`,
	)
}

// shortStream fails once it has received or sent its number of messages.
type shortStream struct {
	grpc.ServerStream
	ctx               context.Context
	toReceive, toSend int
}

func (s *shortStream) Context() context.Context { return s.ctx }
func (s *shortStream) RecvMsg(any) error        { return countDown(&s.toReceive) }
func (s *shortStream) SendMsg(any) error        { return countDown(&s.toSend) }

func countDown(messages *int) error {
	if *messages == 0 {
		return io.EOF
	}
	*messages--
	return nil
}

func TestCalls_Stream_CountsTheMessagesThatPassed(t *testing.T) {
	m := New(Build{})
	_, streams := m.Interceptors()
	info := &grpc.StreamServerInfo{FullMethod: "/s/M", IsClientStream: true, IsServerStream: true}
	handle := func(_ any, stream grpc.ServerStream) error {
		for range 4 {
			_, _ = stream.RecvMsg(nil), stream.SendMsg(nil)
		}
		return nil
	}
	if err := streams[0](nil, &shortStream{ctx: t.Context(), toReceive: 2, toSend: 3}, info, handle); err != nil {
		t.Fatal(err)
	}
	const labels = `grpc_method="M",grpc_service="s",grpc_type="bidi_stream"}`
	wantSamples(t, m,
		`grpc_server_msg_received_total{`+labels+` 2`,
		`grpc_server_msg_sent_total{`+labels+` 3`,
		`grpc_server_handled_total{grpc_code="OK",`+labels+` 1`,
	)
}
