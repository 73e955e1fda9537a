package auth

import (
	"log/slog"
	"strings"
	"testing"
)

func TestWarnings_AnySubjectOfTwoIssuers_WarnsUntilEachHasAPrincipal(t *testing.T) {
	const issuers = `issuers:
- {issuer: first, audience: reparto, jwks_file: keys.json}
- {issuer: second, audience: reparto, jwks_file: keys.json}
`
	const shared = issuers + `principals:
- {name: app, subjects: [{issuer: first, any: true}, {issuer: second, any: true}]}
`
	const apart = issuers + `principals:
- {name: app, subjects: [{issuer: first, any: true}]}
- {name: partners, subjects: [{issuer: second, any: true}]}
`
	k, dir := newKeys(t), t.TempDir()
	write(t, dir, "keys.json", k.set(t, "es"))
	var log strings.Builder
	d, err := Open(write(t, dir, "auth.yaml", shared), Options{Log: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	want := func(warnings int, secondOwner string) {
		t.Helper()
		logged := strings.Count(log.String(), "give each issuer its own principal")
		if logged != warnings || len(d.Warnings()) != warnings {
			t.Errorf("want %d warnings, got %q and the log %s", warnings, d.Warnings(), &log)
		}
		log.Reset()
		for issuer, owner := range map[string]string{"first": "app/7", "second": secondOwner} {
			token := k.sign(t, "es", map[string]any{"iss": issuer, "sub": "7"})
			id, err := d.identify(t.Context(), noon, Credentials{Token: token})
			if err != nil || id.Owner() != owner {
				t.Errorf("the user of %s is %+v, %v; want %s", issuer, id, err, owner)
			}
		}
	}
	want(1, "app/7")

	write(t, dir, "auth.yaml", apart)
	d.take(nil)
	want(0, "partners/7")

	write(t, dir, "auth.yaml", shared)
	d.take(nil)
	want(1, "app/7")
}
