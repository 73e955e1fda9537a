package auth

import (
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// The server does what Kubernetes documents for /openid/v1/jwks: it has a CA of its own, and
// answers only to a valid token.
func TestFetch_ServerWithOwnCAAndToken_GivesKeys(t *testing.T) {
	k, dir := newKeys(t), t.TempDir()
	var valid atomic.Value
	keys := k.set(t, "es")
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != valid.Load() {
			w.WriteHeader(http.StatusUnauthorized)
		}
		_, _ = io.WriteString(w, keys)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	write(t, dir, "ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	write(t, dir, "token", "first\n")
	open := func(fields string) *Directory {
		text := "principals: [{name: shop, subjects: [shop-service]}]\n" +
			"issuers: [{issuer: '" + theIssuer + "', audience: reparto, jwks_url: '" + server.URL + "', " + fields + "}]"
		d, err := Open(write(t, dir, "auth.yaml", text), Options{})
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	es, next := Credentials{Token: k.sign(t, "es", nil)}, Credentials{Token: k.sign(t, "new", nil)}
	valid.Store("Bearer first")
	expect(t, "without the CA", principalOf(t, open("jwks_token_file: token"), noon, es), "ISSUER_UNREACHABLE: ")
	expect(t, "without the token", principalOf(t, open("jwks_ca_file: ca.crt"), noon, es), "ISSUER_UNREACHABLE: ")
	d := open("jwks_token_file: token, jwks_ca_file: ca.crt")
	expect(t, "with both", principalOf(t, d, noon, es), "shop")
	valid.Store("Bearer second")
	write(t, dir, "token", "second")
	expect(t, "after the token was rotated", principalOf(t, d, noon.Add(time.Minute), next), "BAD_TOKEN: does not have")
}

func TestFile_InvalidSourceOfKeys_IsRefused(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "text", "no certificate")
	for fields, want := range map[string]string{
		"jwks_file: text, jwks_token_file: text":                                                        "jwks_token_file needs jwks_url",
		"jwks_url: 'http://localhost', jwks_ca_file: text":                                              "jwks_ca_file needs a jwks_url with https",
		"jwks_url: 'https://a', jwks_ca_file: text":                                                     "no certificate in PEM",
		"jwks_url: 'https://a', jwks_token_file: none":                                                  "jwks_token_file can't be read",
		"jwks_url: 'https://a', jwks_token_file: text}, {issuer: b, audience: b, jwks_url: 'https://a'": "give both the same",
	} {
		_, err := Open(write(t, dir, "auth.yaml", "principals: [{name: a}]\nissuers: [{issuer: a, audience: b, "+fields+"}]"), Options{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", fields, err, want)
		}
	}
}
