package server

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/host/secure"
	"reparto/internal/host/secure/securetest"
	"reparto/internal/server/profiles"
	"reparto/internal/test/testkit"
)

const tlsYAML = `principals:
  - {name: shop, certificates: [shop.example.com], subjects: [shop-service], submit: [sum]}
issuers:
  - {issuer: "https://id.example.com", audience: reparto, jwks_file: keys.json}
`

// TestAccess_CertificatesAndJWTs_IdentifyCallers makes calls over TLS with client certificates and JWTs.
func TestAccess_CertificatesAndJWTs_IdentifyCallers(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	dir, ca := t.TempDir(), securetest.NewCA("test")
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	keys, _ := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "k1", Algorithm: "ES256", Use: "sig"}}})
	securetest.Write(dir, "keys.json", keys)
	file := securetest.Write(dir, "auth.yaml", []byte(tlsYAML))
	cert, keyFile := ca.Issue(securetest.Leaf{}).Write(dir, "server")
	material, err := secure.Open(t.Context(), secure.Options{
		Cert: cert, Key: keyFile, ClientCA: securetest.Write(dir, "ca.pem", ca.PEM), ClientAuth: "optional",
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	s := serve(t, Options{Auth: file, TLS: material, DrainTimeout: time.Second}).s
	token := func(subject string, age time.Duration) string {
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, (&jose.SignerOptions{}).WithHeader("kid", "k1"))
		if err != nil {
			t.Fatal(err)
		}
		text, err := jwt.Signed(signer).Claims(jwt.Claims{
			Issuer: "https://id.example.com", Audience: jwt.Audience{"reparto"}, Subject: subject,
			Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour - age)),
		}).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	for _, c := range []struct {
		what, name, token, want string
	}{
		{"a certificate of a principal", "shop.example.com", "", "Unavailable · NO_WORKER"},
		{"a certificate of nobody's", "other.example.com", "", "Unauthenticated · UNKNOWN_PRINCIPAL"},
		{"nothing", "", "", "Unauthenticated · NO_CREDENTIALS"},
		{"a JWT", "", token("shop-service", 0), "Unavailable · NO_WORKER"},
		{"a JWT of nobody's", "", token("other", 0), "Unauthenticated · UNKNOWN_PRINCIPAL"},
		{"a JWT that is over", "", token("shop-service", 2*time.Hour), "Unauthenticated · TOKEN_EXPIRED"},
		{"a bad token beside a good certificate", "shop.example.com", "rpt_x", "Unauthenticated · BAD_TOKEN"},
	} {
		config := &tls.Config{RootCAs: ca.Pool(), ServerName: "localhost"}
		if c.name != "" {
			config.Certificates = []tls.Certificate{ca.Issue(securetest.Leaf{Client: true, DNS: []string{c.name}}).TLS()}
		}
		conn, err := grpc.NewClient(s.Addr().String(), grpc.WithTransportCredentials(credentials.NewTLS(config)))
		if err != nil {
			t.Fatal(err)
		}
		call := ctx
		if c.token != "" {
			call = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+c.token)
		}
		_, err = pb.NewTaskServiceClient(conn).Submit(call, &pb.SubmitRequest{Function: "sum", FailFast: true})
		if got := cell(err); got != c.want {
			t.Errorf("%s: %s, want %s", c.what, got, c.want)
		}
		conn.Close()
	}
}

// TestHTTPPort_ClientCertificatesRequired_ProbesNeedNone: probes work without a
// certificate, because a kubelet has none. Other pages require one, even without a file
// of principals.
func TestHTTPPort_ClientCertificatesRequired_ProbesNeedNone(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	dir, ca := t.TempDir(), securetest.NewCA("test")
	cert, key := ca.Issue(securetest.Leaf{}).Write(dir, "server")
	material, err := secure.Open(t.Context(), secure.Options{Cert: cert, Key: key, ClientCA: securetest.Write(dir, "ca.pem", ca.PEM)}, nil)
	if err != nil {
		t.Fatal(err)
	}
	s := serve(t, Options{TLS: material, HTTP: HTTP{Address: "127.0.0.1:0", TLS: true, Profiles: profiles.Handler()}, DrainTimeout: time.Second}).s
	get := func(path string, certificates ...tls.Certificate) int {
		t.Helper()
		config := &tls.Config{RootCAs: ca.Pool(), ServerName: "localhost", Certificates: certificates}
		client := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+s.HTTPAddr().String()+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		return resp.StatusCode
	}
	known := ca.Issue(securetest.Leaf{Client: true, DNS: []string{"prometheus.example.com"}}).TLS()
	for path, without := range map[string]int{"/healthz": 200, "/readyz": 200, "/metrics": 401, "/debug/pprof/": 401} {
		if got := get(path); got != without {
			t.Errorf("%s without a certificate: %d, want %d", path, got, without)
		}
		if got := get(path, known); got != 200 {
			t.Errorf("%s with one: %d, want 200", path, got)
		}
	}
}
