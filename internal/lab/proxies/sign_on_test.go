package proxies

import (
	"crypto/sha256"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"uuid"

	"reparto/client"
	"reparto/internal/api/auth"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
)

const usualScopes = "openid email profile"

var providers = map[string]provider{
	"Entra ID": {
		scopes: usualScopes + " offline_access", refreshScope: "offline_access",
		claims: func(email string, groups []string) map[string]claims { // of an account without a mailbox
			return map[string]claims{"openid": {"groups": renamed(groups, objectID)}, "profile": {"preferred_username": email}}
		},
		proxy: []string{usualScopes + `"`, usualScopes + " offline_access\"\noidc_email_claim = \"preferred_username\""},
		auth: []string{
			"claim: email", "claim: preferred_username", "/ops", objectID("ops"), "/finance", objectID("finance"),
		},
	},
	"Google": {
		scopes: usualScopes,
		claims: func(email string, _ []string) map[string]claims { return map[string]claims{"email": verified(email)} },
		auth: []string{
			"claim: email", "claim: email\n    groups_claim: email", "/ops", "otto@example.com", "/finance", "ada@example.com",
		},
	},
	"Keycloak": {
		scopes: usualScopes + " offline_access roles", refreshScope: "openid",
		claims: func(email string, groups []string) map[string]claims {
			paths := renamed(groups, func(name string) string { return "/" + name })
			return map[string]claims{"openid": {"groups": paths}, "email": verified(email)}
		},
	},
	"Keycloak with roles": {
		scopes: usualScopes + " offline_access roles", refreshScope: "openid",
		claims: func(email string, groups []string) map[string]claims {
			return map[string]claims{"openid": {"realm_access": claims{"roles": groups}}, "email": verified(email)}
		},
		auth: []string{"claim: email", "claim: email\n    groups_claim: realm_access.roles"},
	},
	"Okta": {
		scopes: usualScopes + " offline_access groups", refreshScope: "offline_access",
		claims: func(email string, groups []string) map[string]claims {
			return map[string]claims{"groups": {"groups": groups}, "email": {"email": email}}
		},
		proxy: []string{usualScopes, usualScopes + " groups offline_access"},
	},
}

func verified(email string) claims { return claims{"email": email, "email_verified": true} }

func objectID(group string) string {
	sum := sha256.Sum256([]byte(group))
	return uuid.UUID(sum[:16]).String()
}

func renamed(groups []string, rename func(string) string) (all []string) {
	for _, name := range groups {
		all = append(all, rename(name))
	}
	return all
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
func (v *visitor) sees(path, form, origin string, status int, text string) string {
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
	return string(page)
}

// signsIn expects the proxy's page for a request, clicks its button, and checks a text of the page that follows.
func (v *visitor) signsIn(path, form, text string) {
	v.t.Helper()
	page := v.sees(path, form, v.root, http.StatusForbidden, "You are signed out")
	next := regexp.MustCompile(`name="rd" value="([^"]*)"`).FindStringSubmatch(page)
	if next == nil {
		v.t.Fatal("the page has no button")
	}
	v.sees("/oauth2/start?rd="+url.QueryEscape(html.UnescapeString(next[1])), "", "", http.StatusOK, text)
}

// startSignOn runs the recipe at an address, with a balancer that has the manual tasks r1 and h1, and the task chat.
func startSignOn(t *testing.T, id *issuer, address string) {
	t.Helper()
	token, hash := auth.NewToken()
	web, inner := testkit.FreePort(t), testkit.FreePort(t)
	balancer := startBalancerWith(t, server.Options{
		Store: "memory:", HTTP: server.HTTP{Address: web},
		Auth: recipe(t, "auth.yaml", append([]string{
			"https://id.example.com", id.url,
			"principals:\n", "principals:\n  - {name: shop, submit: ['*'], tokens: ['" + hash + "']}\n",
		}, id.auth...)...),
	})
	shop := dialSDK(t, balancer, client.WithToken(token))
	for name, function := range map[string]string{"r1": "refund.ok", "h1": "hire.ok", "chat": "chat"} {
		task := client.DurableTask{ID: name, Function: function, Manual: name != "chat"}
		if _, err := shop.Enqueue(t.Context(), task); err != nil {
			t.Fatal(err)
		}
	}
	config := recipe(t, "oauth2-proxy.cfg", append([]string{
		"https://id.example.com", id.url, "https://console.example.com", "http://" + address, "127.0.0.1:4180", inner,
		"127.0.0.1:8080", web, "cookie_secure = true", "cookie_secure = false",
	}, id.proxy...)...)
	cmd := exec.CommandContext(t.Context(), testkit.Program(t, "oauth2-proxy"), "--config", config)
	cmd.Env = []string{"OAUTH2_PROXY_CLIENT_SECRET=secret", "OAUTH2_PROXY_COOKIE_SECRET=" + strings.Repeat("k", 32)}
	testkit.Start(t, cmd)
	startNginxWith(t, address, recipe(t, "nginx.conf", "127.0.0.1:4180", inner))
	browser := newVisitor(t, "", "").browser
	testkit.Eventually(t, "the proxies listen", func() bool {
		resp, err := browser.Get("http://" + address + "/ping")
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
}

// startNginxWith runs an Nginx whose only server includes a file.
func startNginxWith(t *testing.T, address, included string) {
	t.Helper()
	const text = `daemon off; master_process off; pid nginx.pid; error_log stderr; events {}
http { access_log off; client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t;
	scgi_temp_path t; server { listen %s; include %q; } }`
	dir := t.TempDir()
	config := filepath.Join(dir, "main.conf")
	if err := os.WriteFile(config, fmt.Appendf(nil, text, address, included), 0o600); err != nil {
		t.Fatal(err)
	}
	nginx := testkit.Program(t, "nginx")
	testkit.Start(t, exec.CommandContext(t.Context(), nginx, "-e", "stderr", "-p", dir, "-c", config))
}

func TestSingleSignOn_ShippedRecipe_GivesRightsByGroup(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	groups := map[string][]string{"ada": {"finance"}, "otto": {"ops"}, "eve": {"staff"}}
	for range 199 {
		groups["ada"] = append(groups["ada"], uuid.NewV4().String())
	}
	for name, p := range providers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			address := testkit.FreePort(t)
			root := "http://" + address
			id := startIssuer(t, p, root+"/oauth2/callback", groups)
			startSignOn(t, id, address)

			ada := newVisitor(t, "ada", root)
			ada.signsIn("/console/tasks/r1/answer", "do=reject", "Your last click had no effect") // as after an expiry
			ada.sees("/console/", "", "", http.StatusOK, "refund.ok")
			ada.sees("/console/workers", "", "", http.StatusForbidden, "<b>approvers/ada@example.com</b>")
			ada.sees("/console/tasks/h1/answer", "do=approve", root, http.StatusNotFound, "")
			ada.sees("/console/tasks/r1/answer", "do=reject", "https://other.example.com", http.StatusForbidden, "ORIGIN")
			ada.sees("/console/tasks/r1/answer", "do=approve", "https://"+address, http.StatusOK, "/oauth2/sign_out")
			ada.signsIn("/oauth2/sign_out", "", "Approvals")
			otto := newVisitor(t, "otto", root)
			otto.signsIn("/console/tasks/r1", "", "approvers/ada@example.com")
			const signal = "name=paid&signal_id=1"
			otto.sees("/console/tasks/chat/signal", signal, root, http.StatusOK, "operators/otto@example.com (paid)")
			otto.sees("/v1/tasks", "", "", http.StatusNotFound, "")
			otto.sees("/metrics", "", "", http.StatusNotFound, "")
			newVisitor(t, "eve", root).signsIn("/console/approvals", "", "gives no rights here")
			if p.refreshScope != "" && !id.refreshable.Load() {
				t.Error("the proxy has got no refresh token")
			}
		})
	}
}
