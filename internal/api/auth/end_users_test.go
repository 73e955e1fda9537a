package auth

import (
	"strings"
	"testing"
)

const appOfAll = `principals:
- {name: app, subjects: [{issuer: "https://id.example.com", any: true}], submit: [f], per_subject: {tasks_in_flight: 3}}
- {name: shop, subjects: [shop-service]}
issuers:
- {issuer: "https://id.example.com", audience: reparto, jwks_file: keys.json}
`

// Each subject of the issuer is an end user of app, except those that are a principal.
func TestEndUsers_AnySubject_OwnsItsTasks(t *testing.T) {
	k, dir := newKeys(t), t.TempDir()
	write(t, dir, "keys.json", k.set(t, "es"))
	d, err := Open(write(t, dir, "auth.yaml", appOfAll), Options{})
	if err != nil {
		t.Fatal(err)
	}
	for subject, want := range map[string]string{"shop-service": "shop", "alice": "app/alice", "auth0|7/x": "app/auth0|7/x", strings.Repeat("x", 255): "app/" + strings.Repeat("x", 255)} {
		id, err := d.identify(t.Context(), noon, Credentials{Token: k.sign(t, "es", map[string]any{"sub": subject})})
		if err != nil || id.Owner() != want {
			t.Errorf("%s is %+v, %v; want %s", subject, id, err, want)
		}
	}
	for _, subject := range []string{"a\x00b", "a\nb", strings.Repeat("x", 256)} {
		if id, err := d.identify(t.Context(), noon, Credentials{Token: k.sign(t, "es", map[string]any{"sub": subject})}); err == nil {
			t.Errorf("%q is %+v, want a refusal", subject, id)
		}
	}
}

func TestEndUsers_DangerousFile_IsRefused(t *testing.T) {
	for _, c := range []struct{ old, new, want string }{
		{"submit: [f]", "administer: true", "so it may only submit"},
		{"submit: [f]", "work: [f]", "so it may only submit"},
		{"submit: [f]", "observe: true", "so it may only submit"},
		{"submit: [f]", "payloads: true", "so it may only submit"},
		{"name: shop", "name: app/alice", `is like that of an end user of "app"`},
		{"any: true", "any: false", "any is false"},
		{"subjects: [shop-service]", `subjects: [{issuer: "https://id.example.com", any: true}]`, "is that of app at line 2 already"},
		{"subjects: [shop-service]", "per_subject: {burst: 1}", "per_subject has no effect"},
	} {
		dir := t.TempDir()
		write(t, dir, "keys.json", newKeys(t).set(t, "es"))
		_, err := Open(write(t, dir, "auth.yaml", strings.Replace(appOfAll, c.old, c.new, 1)), Options{})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.new, err, c.want)
		}
	}
}
