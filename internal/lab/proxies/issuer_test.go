package proxies

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

type claims = map[string]any

// provider is how a real issuer behaves by its documentation, and what the manual changes in the recipe for it.
type provider struct {
	scopes       string // those that it knows; it refuses others
	refreshScope string // that for which it gives a refresh token; empty: none
	// claims returns those of a person, by the scope that each needs.
	claims      func(email string, groups []string) map[string]claims
	proxy, auth []string // replacements
}

// issuer is an OpenID Connect issuer. It signs a browser in as the person in its header Person.
type issuer struct {
	provider
	t             *testing.T
	url, callback string
	key           *ecdsa.PrivateKey
	groups        map[string][]string // by person
	grants        sync.Map            // the query of a sign-in, by a code that has not been redeemed
	refreshable   atomic.Bool         // it has given a refresh token
}

func startIssuer(t *testing.T, p provider, callback string, groups map[string][]string) *issuer {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	i := &issuer{provider: p, t: t, callback: callback, key: key, groups: groups}
	s := httptest.NewUnstartedServer(i)
	i.url = "http://" + s.Listener.Addr().String()
	s.Start()
	t.Cleanup(s.Close)
	return i
}

func (i *issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var answer any
	status := http.StatusOK
	switch r.URL.Path {
	case "/authorize":
		i.authorize(w, r)
		return
	case "/token":
		status, answer = i.redeem(r)
	case "/keys":
		answer = jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: i.key.Public(), KeyID: "k", Algorithm: "ES256"}}}
	default:
		answer = claims{
			"issuer": i.url, "authorization_endpoint": i.url + "/authorize", "token_endpoint": i.url + "/token",
			"jwks_uri": i.url + "/keys", "id_token_signing_alg_values_supported": []string{"ES256"},
		}
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	if err := json.NewEncoder(w).Encode(answer); err != nil {
		i.t.Error(err)
	}
}

func (i *issuer) authorize(w http.ResponseWriter, r *http.Request) {
	grant := r.URL.Query()
	if grant.Get("client_id") != "reparto-console" || grant.Get("redirect_uri") != i.callback {
		http.Error(w, "unknown client or redirect_uri", http.StatusBadRequest)
		return
	}
	answer := url.Values{"state": grant["state"]}
	unknown := func(scope string) bool { return !slices.Contains(strings.Fields(i.scopes), scope) }
	if slices.ContainsFunc(strings.Fields(grant.Get("scope")), unknown) {
		answer.Set("error", "invalid_scope")
	} else {
		answer.Set("code", rand.Text())
		grant.Set("person", r.Header.Get("Person"))
		i.grants.Store(answer.Get("code"), grant)
	}
	http.Redirect(w, r, i.callback+"?"+answer.Encode(), http.StatusFound)
}

func (i *issuer) redeem(r *http.Request) (status int, answer claims) {
	if _, secret, _ := r.BasicAuth(); secret != "secret" {
		return http.StatusUnauthorized, claims{"error": "invalid_client"}
	}
	stored, _ := i.grants.LoadAndDelete(r.FormValue("code"))
	grant, _ := stored.(url.Values)
	proof := sha256.Sum256([]byte(r.FormValue("code_verifier")))
	if grant.Get("code_challenge") != base64.RawURLEncoding.EncodeToString(proof[:]) {
		return http.StatusBadRequest, claims{"error": "invalid_grant"}
	}
	scopes := strings.Fields(grant.Get("scope"))
	answer = claims{
		"access_token": i.token(grant.Get("person"), nil), "id_token": i.token(grant.Get("person"), scopes),
		"token_type": "Bearer", "expires_in": 3600,
	}
	if slices.Contains(scopes, i.refreshScope) {
		answer["refresh_token"] = rand.Text()
		i.refreshable.Store(true)
	}
	return http.StatusOK, answer
}

func (i *issuer) token(person string, scopes []string) string {
	key := jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: i.key, KeyID: "k"}}
	signer, err := jose.NewSigner(key, nil)
	if err != nil {
		i.t.Error(err)
		return ""
	}
	all := claims{"iss": i.url, "aud": "reparto-console", "sub": "id-" + person, "exp": time.Now().Add(time.Hour).Unix()}
	byScope := i.claims(person+"@example.com", i.groups[person])
	for _, scope := range scopes {
		maps.Copy(all, byScope[scope])
	}
	token, err := jwt.Signed(signer).Claims(all).Serialize()
	if err != nil {
		i.t.Error(err)
	}
	return token
}
