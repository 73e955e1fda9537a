package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"reparto/internal/api"
	"reparto/internal/api/auth"
	"reparto/internal/engine/dispatch"
)

func TestAuthFile_AnySubjectOfTwoIssuers_WarnsOnlyAnObserver(t *testing.T) {
	observer, observerHash := auth.NewToken()
	shop, shopHash := auth.NewToken()
	text := fmt.Sprintf(`principals:
- {name: observer, tokens: [%s], observe: true}
- {name: shop, tokens: [%s], submit: [f]}
- {name: app, subjects: [{issuer: first, any: true}, {issuer: second, any: true}], submit: [f]}
issuers:
- {issuer: first, audience: reparto, jwks_url: "https://127.0.0.1/never-fetched"}
- {issuer: second, audience: reparto, jwks_url: "https://127.0.0.1/never-fetched"}
`, observerHash, shopHash)
	file := filepath.Join(t.TempDir(), "auth.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	directory, err := auth.Open(file, auth.Options{})
	if err != nil {
		t.Fatal(err)
	}
	b := serve(t, listenTCP(t), api.Options{Directory: directory}, dispatch.Options{})

	report := b.examine(t, withToken(b, observer, Options{Largest: -1}))
	report.want(t, "auth-file", Warn, `"app"`, `"first" "second"`, "give each issuer its own principal")

	report = b.examine(t, withToken(b, shop, Options{Largest: -1}))
	if slices.ContainsFunc(report.Findings, func(f Finding) bool { return f.Check == "auth-file" }) {
		t.Errorf("a caller that may not observe has read about the auth file: %+v", report.Findings)
	}
}
