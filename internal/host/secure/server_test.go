package secure

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"math/big"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/test/bufconn"

	"reparto/internal/host/secure/securetest"
	"reparto/internal/test/testkit"
)

// shown returns the serial number of the server's certificate.
func (h *fixture) shown(target string) (*big.Int, error) {
	conn, err := tls.Dial("tcp", target, &tls.Config{RootCAs: h.ca.Pool(), NextProtos: []string{"h2"}})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0].SerialNumber, nil
}

func TestServer_CertificateReplaced_KeepsOldStreams(t *testing.T) {
	h := newFixture(t)
	target := serve(t, h.server(Options{}).Credentials())
	conn, err := grpc.NewClient(target, grpc.WithTransportCredentials(h.client(ClientOptions{CA: h.file("ca.pem")}).Credentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	stream, err := healthpb.NewHealthClient(conn).Watch(ctx, &healthpb.HealthCheckRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Recv(); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		next := h.ca.Issue(securetest.Leaf{})
		next.Write(h.dir, "server")
		if got, err := h.shown(target); err != nil || got.Cmp(next.Serial) != 0 {
			t.Errorf("a new connection sees %v, %v; want %v", got, err, next.Serial)
		}
		if _, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{}); err != nil {
			t.Errorf("the old connection: %v", err)
		}
	}
	if stream.Context().Err() != nil || strings.Contains(h.log.String(), "WARN") {
		t.Errorf("the stream: %v; log:\n%s", stream.Context().Err(), &h.log)
	}
}

func TestServer_OldTLSVersion_IsRejectedByDefault(t *testing.T) {
	h := newFixture(t)
	for version, ok := range map[string]bool{"": false, "1.3": false, "1.2": true} {
		target := serve(t, h.server(Options{MinVersion: version}).Credentials())
		conn, err := tls.Dial("tcp", target, &tls.Config{RootCAs: h.ca.Pool(), NextProtos: []string{"h2"}, MaxVersion: tls.VersionTLS12})
		if err == nil {
			conn.Close()
		}
		if (err == nil) != ok || err != nil && !strings.Contains(err.Error(), "protocol version not supported") {
			t.Errorf("least version %q: %v", version, err)
		}
	}
	if log := h.log.String(); strings.Count(log, "--tls-min-version 1.2") != 2 {
		t.Errorf("the log must name the flag for each refusal:\n%s", log)
	}
}

func TestServer_ClientCAReplaced_RejectsResumedSession(t *testing.T) {
	h := newFixture(t)
	target := serve(t, h.server(Options{ClientCA: h.file("ca.pem"), MinVersion: "1.2"}).Credentials())
	pair := h.ca.Issue(securetest.Leaf{Client: true})
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		securetest.Write(h.dir, "ca.pem", h.ca.PEM)
		config := &tls.Config{
			RootCAs: h.ca.Pool(), NextProtos: []string{"h2"}, MaxVersion: version, Certificates: []tls.Certificate{pair.TLS()}, ClientSessionCache: tls.NewLRUClientSessionCache(1),
		}
		for range 2 {
			if resumed, err := handshake(target, config); resumed || err != nil {
				t.Errorf("%s: %v; resumed: %v", tls.VersionName(version), err, resumed)
			}
		}
		securetest.Write(h.dir, "ca.pem", securetest.NewCA("next").PEM)
		if _, err := handshake(target, config); err == nil {
			t.Errorf("%s: a certificate of a CA that is gone came in", tls.VersionName(version))
		}
	}
}

// handshake returns after the server's first bytes, or with its refusal.
func handshake(target string, config *tls.Config) (resumed bool, err error) {
	conn, err := tls.Dial("tcp", target, config)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	_, err = conn.Read(make([]byte, 1))
	return conn.ConnectionState().DidResume, err
}

func TestServer_UnfinishedHandshake_TimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, l := newFixture(t), bufconn.Listen(1<<16)
		const limit = 2 * time.Second
		serveOn(t, l, h.server(Options{}).Credentials(), grpc.ConnectionTimeout(limit))
		began := time.Now()
		var idle []net.Conn
		for range 20 {
			conn, err := l.Dial()
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			idle = append(idle, conn)
		}
		dialer := grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) })
		if err := checkHealth(t, h.client(ClientOptions{CA: h.file("ca.pem")}), "passthrough:///localhost", dialer); err != nil {
			t.Errorf("another peer: %v", err)
		}
		for _, conn := range idle {
			if n, err := io.Copy(io.Discard, conn); n > 0 || err != nil {
				t.Fatalf("it got %d bytes, %v", n, err)
			}
			if took := time.Since(began); took < limit || took > limit+time.Second { // the server lingers before it closes
				t.Errorf("dropped after %v, want %v", took, limit)
			}
		}
	})
}

func TestServer_ManyFailedHandshakes_LogsFew(t *testing.T) {
	var log testkit.Output
	var f rateLimitedLog
	here := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 7}
	for range 1000 {
		f.log(log.Logger(slog.LevelInfo), here, errors.New("wrong"))
	}
	f.log(log.Logger(slog.LevelInfo), here, io.EOF)
	if n := strings.Count(log.String(), "\n"); n < 1 || n > 5 {
		t.Errorf("%d lines", n)
	}
}

func TestOpen_InvalidOptions_Fails(t *testing.T) {
	h := newFixture(t)
	cert, key := h.file("server.pem"), h.file("server.key")
	for want, o := range map[string]Options{
		"--tls-cert needs --tls-key":                        {Cert: cert},
		"--tls-key needs --tls-cert":                        {Key: key},
		"--tls-client-ca needs":                             {ClientCA: h.file("ca.pem")},
		`--tls-client-auth is "maybe"`:                      {Cert: cert, Key: key, ClientCA: h.file("ca.pem"), ClientAuth: "maybe"},
		"--tls-client-auth optional needs":                  {Cert: cert, Key: key, ClientAuth: "optional"},
		`--tls-min-version is "1.1"`:                        {Cert: cert, Key: key, MinVersion: "1.1"},
		"--tls-handshake-timeout is -1s":                    {HandshakeLimit: -time.Second},
		h.file("none.pem"):                                  {Cert: h.file("none.pem"), Key: key},
		"the certificate " + cert + " with the key " + cert: {Cert: cert, Key: cert},
		"the CA " + key:                                     {Cert: cert, Key: key, ClientCA: key},
	} {
		if s, err := Open(t.Context(), o, nil); err == nil || s != nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v", o, err)
		}
	}
	none, err := Open(t.Context(), Options{}, nil)
	if none != nil || err != nil || none.Config() != nil || none.Credentials() != nil {
		t.Errorf("without a certificate there is %v, %v", none, err)
	}
}
