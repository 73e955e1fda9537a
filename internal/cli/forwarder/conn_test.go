package forwarder

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"reparto/internal/wire/forward"
)

func TestExchange_BodyIsLate_CallsBackBeforeItWaits(t *testing.T) {
	for name, start := range map[string]func(http.Handler) *httptest.Server{"http": httptest.NewServer, "https": httptest.NewTLSServer} {
		t.Run(name, func(t *testing.T) {
			waits := make(chan struct{})
			running := start(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_ = http.NewResponseController(w).Flush()
				select {
				case <-waits:
					_, _ = io.WriteString(w, "late")
				case <-r.Context().Done():
				}
			}))
			defer running.Close()
			s, err := Parse("app=" + running.URL)
			if err != nil {
				t.Fatal(err)
			}
			transport := s.newTransport(false)
			transport.TLSClientConfig = running.Client().Transport.(*http.Transport).TLSClientConfig
			var e exchange
			resp, err := transport.RoundTrip(s.newRequest(e.trace(t.Context()), "/", forward.Request{Method: "GET", Header: http.Header{}}))
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			e.beforeWait(func() { close(waits) })
			if body, err := io.ReadAll(resp.Body); string(body) != "late" || err != nil {
				t.Errorf("got %q, %v", body, err)
			}
		})
	}
}
