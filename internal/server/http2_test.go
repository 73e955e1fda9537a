package server

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"reparto/internal/host/secure"
	"reparto/internal/host/secure/securetest"
	"reparto/internal/test/testkit"
)

// TestHTTP_Browser_GetsHTTP2: by HTTP/1.1, a browser opens only six connections to a site,
// and requests that wait would occupy them. A proxy uses HTTP/2 without TLS.
func TestHTTP_Browser_GetsHTTP2(t *testing.T) {
	dir, ca := t.TempDir(), securetest.NewCA("test")
	cert, key := ca.Issue(securetest.Leaf{}).Write(dir, "server")
	material, err := secure.Open(t.Context(), secure.Options{Cert: cert, Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for scheme, o := range map[string]Options{"http": {}, "https": {TLS: material, HTTP: HTTP{TLS: true}}} {
		o.HTTP.Address = "127.0.0.1:0"
		b := serve(t, o)
		way := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: ca.Pool()}, Protocols: new(http.Protocols)}
		way.Protocols.SetHTTP2(true)
		way.Protocols.SetUnencryptedHTTP2(scheme == "http")
		resp, err := (&http.Client{Transport: way}).Get(scheme + "://" + b.s.HTTPAddr().String() + "/v1/openapi.yaml")
		if err != nil {
			t.Error(scheme, err)
		} else if resp.Body.Close(); resp.ProtoMajor != 2 || resp.StatusCode != http.StatusOK {
			t.Errorf("%s: %s %s", scheme, resp.Proto, resp.Status)
		}
		way.CloseIdleConnections()
		if err := b.stop(); err != nil {
			t.Error(err)
		}
	}
}

// TestProbes_BodyNeverEnds_DoesNotHoldTheConnection: the probes are open to everyone.
func TestProbes_BodyNeverEnds_DoesNotHoldTheConnection(t *testing.T) {
	w := watch(t, Options{})
	for _, path := range []string{"/healthz", "/readyz"} {
		conn, err := net.Dial("tcp", w.s.HTTPAddr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
		_, _ = io.WriteString(conn, "GET "+path+" HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n\r\n1")
		if got, err := io.ReadAll(conn); err != nil || !strings.HasPrefix(string(got), "HTTP/1.1 200 OK") {
			t.Errorf("%s: %q, %v", path, got, err)
		}
	}
}
