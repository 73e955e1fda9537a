package secure

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"reparto/internal/host/secure/securetest"
	"reparto/internal/test/testkit"
)

// serve answers health checks on a loopback port, with these credentials or, if nil,
// without TLS.
func serve(t *testing.T, creds credentials.TransportCredentials, options ...grpc.ServerOption) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return serveOn(t, l, creds, options...)
}

func serveOn(t *testing.T, l net.Listener, creds credentials.TransportCredentials, options ...grpc.ServerOption) string {
	if creds != nil {
		options = append(options, grpc.Creds(creds))
	}
	s := grpc.NewServer(options...)
	healthpb.RegisterHealthServer(s, health.NewServer())
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(l) })
	t.Cleanup(func() { s.Stop(); serving.Wait() })
	return l.Addr().String()
}

// checkHealth makes a call over a new connection.
func checkHealth(t *testing.T, c *Client, target string, options ...grpc.DialOption) error {
	t.Helper()
	conn, err := grpc.NewClient(target, append(options, grpc.WithTransportCredentials(c.Credentials()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	_, err = healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{})
	return err
}

// fixture is a CA with the files of a server and of clients.
type fixture struct {
	t   *testing.T
	dir string
	ca  *securetest.CA
	log testkit.Output
}

func newFixture(t *testing.T) *fixture {
	h := &fixture{t: t, dir: t.TempDir(), ca: securetest.NewCA("Test CA")}
	securetest.Write(h.dir, "ca.pem", h.ca.PEM)
	h.ca.Issue(securetest.Leaf{Name: "server"}).Write(h.dir, "server")
	h.ca.Issue(securetest.Leaf{Name: "client", Client: true}).Write(h.dir, "client")
	return h
}

func (h *fixture) file(name string) string { return filepath.Join(h.dir, name) }

func (h *fixture) server(o Options) *Server {
	h.t.Helper()
	o.Cert, o.Key = h.file("server.pem"), h.file("server.key")
	s, err := Open(h.t.Context(), o, h.log.Logger(slog.LevelInfo))
	if err != nil {
		h.t.Fatal(err)
	}
	return s
}

func (h *fixture) client(o ClientOptions) *Client {
	h.t.Helper()
	c, err := OpenClient(h.t.Context(), o, nil)
	if err != nil {
		h.t.Fatal(err)
	}
	return c
}

func TestClient_HandshakeFails_ExplainsRemedy(t *testing.T) {
	stranger := securetest.NewCA("Stranger")
	for _, c := range []struct {
		name   string
		server securetest.Leaf
		by     *securetest.CA // nil: the CA of the fixture
		mtls   bool
		client *securetest.Pair
		o      ClientOptions // ca.pem is added if no CA is set
		want   []string
	}{
		{name: "signed by a stranger", by: stranger, want: []string{"CN=Stranger", "ca.pem", "--tls-ca"}},
		{name: "not the system's CA", o: ClientOptions{TLS: true}, want: []string{"CN=Test CA", "the system", "--tls-ca"}},
		{name: "another name", server: securetest.Leaf{DNS: []string{"a.example", "b.example"}}, want: []string{"is for a.example, b.example and not for 127.0.0.1", "--tls-server-name"}},
		{name: "not the name to expect", o: ClientOptions{ServerName: "c.example"}, want: []string{"is for localhost, 127.0.0.1, ::1 and not for c.example"}},
		{name: "expired", server: securetest.Leaf{NotAfter: time.Now().Add(-time.Minute)}, want: []string{"has expired", "until 20"}},
		{name: "not valid yet", server: securetest.Leaf{NotBefore: time.Now().Add(time.Minute)}, want: []string{"is not valid before"}},
		{name: "no certificate of its own", mtls: true, want: []string{"wants a client certificate", "--tls-cert"}},
		{name: "a stranger's certificate", mtls: true, client: stranger.Issue(securetest.Leaf{Name: "me", Client: true}), want: []string{"does not trust the CA", "own.pem", "CN=me", "CN=Stranger"}},
		{name: "a server's certificate", mtls: true, client: nil, o: ClientOptions{Cert: "server"}, want: []string{"for client authentication"}},
		{name: "an expired one", mtls: true, o: ClientOptions{Cert: "expired"}, want: []string{"has expired", "CN=late"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newFixture(t)
			if c.by == nil {
				c.by = h.ca
			}
			c.by.Issue(c.server).Write(h.dir, "server")
			var so Options
			if c.mtls {
				so.ClientCA = h.file("ca.pem")
			}
			switch {
			case c.client != nil:
				c.o.Cert, c.o.Key = c.client.Write(h.dir, "own")
			case c.o.Cert == "server":
				c.o.Cert, c.o.Key = h.file("server.pem"), h.file("server.key")
			case c.o.Cert == "expired":
				c.o.Cert, c.o.Key = h.ca.Issue(securetest.Leaf{Name: "late", Client: true, NotAfter: time.Now().Add(-time.Minute)}).Write(h.dir, "own")
			}
			if !c.o.TLS {
				c.o.CA = h.file("ca.pem")
			}
			target, client := serve(t, h.server(so).Credentials()), h.client(c.o)
			err := checkHealth(t, client, target)
			refused := client.Refused()
			if err == nil || refused == nil {
				t.Fatalf("the call gave %v, and TLS failed because of %v", err, refused)
			}
			for _, want := range append(c.want, target) {
				if !strings.Contains(refused.Error(), want) || !strings.Contains(err.Error(), want) {
					t.Errorf("no %q in\n%v\n%v", want, refused, err)
				}
			}
			h.log.WaitFor(t, "TLS handshake failed")
		})
	}
}

func TestClient_MatchingOptions_Connects(t *testing.T) {
	h := newFixture(t)
	own := ClientOptions{CA: h.file("ca.pem"), Cert: h.file("client.pem"), Key: h.file("client.key")}
	plain := ClientOptions{CA: h.file("ca.pem")}
	for name, c := range map[string]struct {
		server Options
		client ClientOptions
	}{
		"TLS":                                 {Options{}, plain},
		"mTLS":                                {Options{ClientCA: h.file("ca.pem")}, own},
		"optional, with":                      {Options{ClientCA: h.file("ca.pem"), ClientAuth: "optional"}, own},
		"optional, without":                   {Options{ClientCA: h.file("ca.pem"), ClientAuth: "optional"}, plain},
		"1.2 allowed":                         {Options{MinVersion: "1.2"}, plain},
		"a certificate that nobody asked for": {Options{}, own},
	} {
		client := h.client(c.client)
		if err := checkHealth(t, client, serve(t, h.server(c.server).Credentials())); err != nil || client.Refused() != nil {
			t.Errorf("%s: %v, %v", name, err, client.Refused())
		}
	}
}

func TestServer_OptionalClientAuth_RejectsWrongCertificate(t *testing.T) {
	h := newFixture(t)
	cert, key := securetest.NewCA("Stranger").Issue(securetest.Leaf{Client: true}).Write(h.dir, "own")
	client := h.client(ClientOptions{CA: h.file("ca.pem"), Cert: cert, Key: key})
	if err := checkHealth(t, client, serve(t, h.server(Options{ClientCA: h.file("ca.pem"), ClientAuth: "optional"}).Credentials())); err == nil || client.Refused() == nil {
		t.Errorf("it came in: %v, %v", err, client.Refused())
	}
}

func TestClient_OnlyOneSideUsesTLS_ExplainsIt(t *testing.T) {
	h := newFixture(t)
	client := h.client(ClientOptions{CA: h.file("ca.pem")})
	if err := checkHealth(t, client, serve(t, nil)); client.Refused() == nil || !strings.Contains(client.Refused().Error(), "does not speak TLS at 127.0.0.1:") {
		t.Errorf("TLS at a port without: %v, %v", err, client.Refused())
	}
	client = h.client(ClientOptions{})
	if err := checkHealth(t, client, serve(t, h.server(Options{}).Credentials())); client.Refused() != nil || err == nil || !strings.Contains(err.Error(), "if it wants TLS there, give --tls or --tls-ca FILE") {
		t.Errorf("no TLS at a port with: %v, %v", err, client.Refused())
	}
	h.log.WaitFor(t, "the peer speaks without TLS")
	if err := checkHealth(t, h.client(ClientOptions{}), serve(t, nil)); err != nil {
		t.Errorf("neither: %v", err)
	}
}

func TestClient_PortWithoutHTTP2_ExplainsIt(t *testing.T) {
	h := newFixture(t)
	l, err := tls.Listen("tcp", "127.0.0.1:0", h.server(Options{}).Config())
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_ = conn.(*tls.Conn).Handshake()
			conn.Close()
		}
	})
	client := h.client(ClientOptions{CA: h.file("ca.pem")})
	if err := checkHealth(t, client, l.Addr().String()); client.Refused() == nil || !strings.Contains(client.Refused().Error(), "no HTTP/2") {
		t.Errorf("%v, %v", err, client.Refused())
	}
	l.Close()
	serving.Wait()
}

func TestRefused_AfterOneSuccess_IsNil(t *testing.T) {
	h := newFixture(t)
	client := h.client(ClientOptions{CA: h.file("ca.pem")})
	target := serve(t, h.server(Options{}).Credentials())
	if err := checkHealth(t, client, target); err != nil {
		t.Fatal(err)
	}
	securetest.NewCA("Stranger").Issue(securetest.Leaf{}).Write(h.dir, "server")
	if err := checkHealth(t, client, target); err == nil || client.Refused() != nil {
		t.Errorf("the second call gave %v; refused: %v", err, client.Refused())
	}
}

func TestClient_FilesChange_UsesNewOnes(t *testing.T) {
	h := newFixture(t)
	client := h.client(ClientOptions{CA: h.file("ca.pem"), Cert: h.file("client.pem"), Key: h.file("client.key")})
	target := serve(t, h.server(Options{ClientCA: h.file("client-ca.pem")}.withClientCA(h)).Credentials())
	if err := checkHealth(t, client, target); err != nil {
		t.Fatal(err)
	}
	next := securetest.NewCA("next")
	securetest.Write(h.dir, "client-ca.pem", next.PEM)
	if err := checkHealth(t, client, target); err == nil {
		t.Error("the old client certificate is taken after its CA was replaced")
	}
	next.Issue(securetest.Leaf{Client: true}).Write(h.dir, "client")
	next.Issue(securetest.Leaf{}).Write(h.dir, "server")
	securetest.Write(h.dir, "ca.pem", next.PEM)
	if err := checkHealth(t, client, target); err != nil {
		t.Errorf("with all replaced: %v", err)
	}
}

// withClientCA writes the client CA's file, which at first holds the CA of the fixture.
func (o Options) withClientCA(h *fixture) Options {
	securetest.Write(h.dir, "client-ca.pem", h.ca.PEM)
	return o
}

func TestOpenClient_InvalidOptions_Fails(t *testing.T) {
	h := newFixture(t)
	for want, o := range map[string]ClientOptions{
		"--tls-cert needs --tls-key": {Cert: h.file("client.pem")},
		"--tls-key needs --tls-cert": {Key: h.file("client.key")},
		h.file("no.pem"):             {CA: h.file("no.pem")},
	} {
		if _, err := OpenClient(t.Context(), o, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v", o, err)
		}
	}
}
