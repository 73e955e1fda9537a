package auth

import (
	"log/slog"
	"strings"
	"testing"
)

const (
	twoIssuers = `issuers:
- {issuer: first, audience: reparto, jwks_file: keys.json}
- {issuer: second, audience: reparto, jwks_file: keys.json}
principals:
`
	usersOfBoth  = "subjects: [{issuer: first, any: true}, {issuer: second, any: true}]"
	groupsOfBoth = "groups: [{issuer: first, group: ops}, {issuer: second, group: staff}]"
	usersApart   = "- {name: app, subjects: [{issuer: first, any: true}]}\n- {name: partners, subjects: [{issuer: second, any: true}]}"
)

func TestOpen_OneNameForTwoPeople_IsRefused(t *testing.T) {
	const cures = `give each issuer its own principal, or add same_users: true to "app"`
	dir := t.TempDir()
	write(t, dir, "keys.json", newKeys(t).set(t, "es"))
	for principals, want := range map[string]string{
		"- {name: app, " + usersOfBoth + "}":                                                             cures,
		"- {name: app, same_users: false, " + usersOfBoth + "}":                                          cures,
		"- {name: app, " + groupsOfBoth + "}":                                                            cures,
		"- {name: app, groups: [{issuer: first, group: ops}]}\n- {name: app/ci}":                         `like that of a member of "app"`,
		"- {name: app, same_users: true, subjects: [{issuer: first, any: true}]}":                        "same_users has no effect",
		"- {name: app, same_users: true, " + usersOfBoth + "}":                                           "",
		"- {name: app, same_users: true, " + groupsOfBoth + "}":                                          "",
		"- {name: app, groups: [{issuer: first, group: a}, {issuer: first, group: b}]}":                  "",
		"- {name: app, subjects: [{issuer: first, any: true}, {issuer: second, subject: shop-service}]}": "",
		usersApart: "",
	} {
		_, err := Open(write(t, dir, "auth.yaml", twoIssuers+principals), Options{})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngot %v; want %q", principals, err, want)
		}
	}
}

func TestReload_UsersOfTwoIssuers_ShareANameOnlyWithSameUsers(t *testing.T) {
	k, dir := newKeys(t), t.TempDir()
	write(t, dir, "keys.json", k.set(t, "es"))
	var log strings.Builder
	d, err := Open(write(t, dir, "auth.yaml", twoIssuers+usersApart), Options{Log: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	token := k.sign(t, "es", map[string]any{"iss": "second", "sub": "7"})
	for _, step := range []struct{ more, owner string }{{"", "partners/7"}, {", same_users: true", "app/7"}} {
		write(t, dir, "auth.yaml", twoIssuers+"- {name: app, "+usersOfBoth+step.more+"}")
		d.take(nil)
		id, err := d.identify(t.Context(), noon, Credentials{Token: token})
		if err != nil || id.Owner() != step.owner {
			t.Errorf("with %q, the user is %+v, %v; want %s", step.more, id, err, step.owner)
		}
	}
	if strings.Count(log.String(), "give each issuer its own principal") != 1 {
		t.Errorf("the log should have one refusal: %s", &log)
	}
}
