package proxies

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"reparto/client"
	"reparto/internal/api/auth"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
)

// issuer is an OpenID Connect issuer. It signs a browser in as the person in its header Person, which is also
// the code that the proxy redeems.
type issuer struct {
	t      *testing.T
	url    string
	key    *ecdsa.PrivateKey
	groups map[string][]string // by person
}

func startIssuer(t *testing.T, groups map[string][]string) *issuer {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	i := &issuer{t: t, key: key, groups: groups}
	s := httptest.NewUnstartedServer(i)
	i.url = "http://" + s.Listener.Addr().String()
	s.Start()
	t.Cleanup(s.Close)
	return i
}

func (i *issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var answer any
	switch r.URL.Path {
	case "/authorize":
		query := url.Values{"code": {r.Header.Get("Person")}, "state": {r.FormValue("state")}}
		http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+query.Encode(), http.StatusFound)
		return
	case "/token":
		answer = map[string]any{
			"access_token": "unused", "token_type": "Bearer", "expires_in": 3600, "id_token": i.token(r.FormValue("code")),
		}
	case "/keys":
		answer = jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: i.key.Public(), KeyID: "k", Algorithm: "ES256"}}}
	default:
		answer = map[string]any{
			"issuer": i.url, "authorization_endpoint": i.url + "/authorize", "token_endpoint": i.url + "/token",
			"jwks_uri": i.url + "/keys", "id_token_signing_alg_values_supported": []string{"ES256"},
		}
	}
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(answer); err != nil {
		i.t.Error(err)
	}
}

func (i *issuer) token(person string) string {
	key := jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: i.key, KeyID: "k"}}
	signer, err := jose.NewSigner(key, nil)
	if err != nil {
		i.t.Error(err)
		return ""
	}
	token, err := jwt.Signed(signer).Claims(map[string]any{
		"iss": i.url, "aud": "reparto-console", "sub": "id-" + person, "exp": time.Now().Add(time.Hour).Unix(),
		"email": person + "@example.com", "email_verified": true, "groups": i.groups[person],
	}).Serialize()
	if err != nil {
		i.t.Error(err)
	}
	return token
}

// recipe writes a copy of a file of deploy/oauth2-proxy, in which pairs of texts are replaced.
func recipe(t *testing.T, name string, pairs ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "deploy", "oauth2-proxy", name))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(pairs); i += 2 {
		if !strings.Contains(string(text), pairs[i]) {
			t.Fatalf("%s has no %q any more: change the test with it", name, pairs[i])
		}
	}
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(strings.NewReplacer(pairs...).Replace(string(text))), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// visitor is the browser of a person.
type visitor struct {
	t            *testing.T
	person, root string
	browser      *http.Client
}

func newVisitor(t *testing.T, person, root string) *visitor {
	t.Helper()
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	return &visitor{t, person, root, &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}}
}

// sees gets a page, or posts a form from the site origin. It checks the status and a text of the last response.
func (v *visitor) sees(path, form, origin string, status int, text string) {
	v.t.Helper()
	method := http.MethodGet
	if form != "" {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(v.t.Context(), method, v.root+path, strings.NewReader(form))
	if err != nil {
		v.t.Fatal(err)
	}
	req.Header.Set("Person", v.person)
	if form != "" {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		req.Header.Set("Origin", origin)
	}
	resp, err := v.browser.Do(req)
	if err != nil {
		v.t.Fatal(err)
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status || !strings.Contains(string(page), text) {
		v.t.Errorf("%s at %s: want %d with %q; got %s, %v: %s", v.person, path, status, text, resp.Status, err, page)
	}
}

func TestSingleSignOn_ShippedRecipe_GivesRightsByGroup(t *testing.T) {
	t.Parallel()
	program := testkit.Program(t, "oauth2-proxy")
	id := startIssuer(t, map[string][]string{"ada": {"staff", "finance"}, "otto": {"ops"}, "eve": {"staff"}})
	token, hash := auth.NewToken()
	web, address := testkit.FreePort(t), testkit.FreePort(t)
	root := "http://" + address
	balancer := startBalancerWith(t, server.Options{
		Store: "memory:", HTTP: server.HTTP{Address: web},
		Auth: recipe(t, "auth.yaml", "https://id.example.com", id.url,
			"principals:\n", "principals:\n  - {name: shop, submit: ['*'], tokens: ['"+hash+"']}\n"),
	})
	shop := dialSDK(t, balancer, client.WithToken(token))
	for name, function := range map[string]string{"r1": "refund.ok", "h1": "hire.ok"} {
		if _, err := shop.Enqueue(t.Context(), client.DurableTask{ID: name, Function: function, Manual: true}); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), program, "--config", recipe(t, "oauth2-proxy.cfg",
		"https://id.example.com", id.url, "https://console.example.com", root, "127.0.0.1:4180", address,
		"127.0.0.1:8080", web, "cookie_secure = true", "cookie_secure = false"))
	cmd.Env = []string{"OAUTH2_PROXY_CLIENT_SECRET=secret", "OAUTH2_PROXY_COOKIE_SECRET=" + strings.Repeat("k", 32)}
	testkit.Start(t, cmd)
	ada := newVisitor(t, "ada", root)
	testkit.Eventually(t, "the proxy listens", func() bool {
		resp, err := ada.browser.Get(root + "/ping")
		return err == nil && resp.Body.Close() == nil
	})

	ada.sees("/console/", "", "", http.StatusOK, "refund.ok")
	ada.sees("/console/workers", "", "", http.StatusForbidden, "")
	ada.sees("/console/tasks/h1/answer", "do=approve", root, http.StatusNotFound, "")
	ada.sees("/console/tasks/r1/answer", "do=reject", "https://other.example.com", http.StatusForbidden, "ORIGIN")
	ada.sees("/console/tasks/r1/answer", "do=approve", "https://"+address, http.StatusOK, "approvers/ada@example.com")
	otto := newVisitor(t, "otto", root)
	otto.sees("/console/tasks", "", "", http.StatusOK, "hire.ok")
	otto.sees("/v1/tasks", "", "", http.StatusNotFound, "")
	newVisitor(t, "eve", root).sees("/console/approvals", "", "", http.StatusOK, "Paste the token")
}
