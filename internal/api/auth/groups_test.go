package auth

import (
	"fmt"
	"strings"
	"testing"
)

const withGroups = `principals:
- {name: boss, subjects: [{issuer: "https://id.example.com", subject: bea}]}
- {name: finance, groups: [{issuer: "https://id.example.com", group: finance}], answer: [refund]}
- {name: ops, groups: [{issuer: "https://id.example.com", group: ops}], observe: true, answer: [deploy], submit: [f]}
- {name: guests, groups: [{issuer: "https://other.example.com", group: guests}]}
issuers:
- {issuer: "https://id.example.com", audience: reparto, jwks_file: keys.json}
- {issuer: "https://other.example.com", audience: reparto, groups_claim: roles, jwks_file: keys.json}
`

func TestGroups_Claims_GiveRights(t *testing.T) {
	k, dir := newKeys(t), t.TempDir()
	write(t, dir, "keys.json", k.set(t, "es"))
	d, err := Open(write(t, dir, "auth.yaml", withGroups), Options{})
	if err != nil {
		t.Fatal(err)
	}
	const other, nobody = "https://other.example.com", "no principal has"
	for _, c := range []struct {
		claims map[string]any
		want   string
	}{
		{map[string]any{"groups": []string{"ops", "finance"}}, "finance finance/ada [refund deploy] [] true"},
		{map[string]any{"groups": []any{7, []string{"ops"}, "finance"}}, "finance finance/ada [refund] [] false"},
		{map[string]any{"groups": "ops"}, "ops ops/ada [deploy] [f] true"},
		{map[string]any{"groups": []string{"ops"}, "sub": "bea"}, "boss  [] [] false"},
		{map[string]any{"roles": []string{"guests"}, "iss": other}, "guests guests/ada"},
		{map[string]any{"roles": []string{"ops"}, "groups": []string{"guests"}, "iss": other}, nobody},
		{map[string]any{"groups": []string{"Ops", "ops2", "guests"}}, nobody},
		{map[string]any{"groups": map[string]any{"ops": true}}, nobody},
		{map[string]any{}, `none in the claim "groups"`},
		{map[string]any{"groups": []string{"/ops", "staff"}}, `the claim "groups" has 2: "/ops, staff"`},
		{map[string]any{"_claim_names": map[string]any{"groups": "src1"}}, "fewer groups"},
		{map[string]any{"groups": "ops", "sub": "a\nb"}, "control characters"},
	} {
		if c.claims["sub"] == nil {
			c.claims["sub"] = "ada"
		}
		id, err := d.identify(t.Context(), noon, Credentials{Token: k.sign(t, "es", c.claims)})
		got := fmt.Sprint(err)
		if p := id.Principal; err == nil {
			got = fmt.Sprintln(id.Owner(), id.Member, p.AnswerPatterns(), p.SubmitPatterns(), p.Observes())
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%v: got %q, want %q", c.claims, got, c.want)
		}
	}
}

func TestGroups_WrongEntry_IsRefused(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "keys.json", newKeys(t).set(t, "es"))
	const entry = `[{issuer: "https://other.example.com", group: guests}]`
	for wrong, want := range map[string]string{
		`[guests]`:                     "the file has 2",
		`[{group: guests}]`:            "needs an issuer and a group",
		`[{issuer: x, group: guests}]`: "not among the issuers",
		entry + `, subjects: [{issuer: "https://other.example.com", any: true}]`: "a principal of their own",
	} {
		_, err := Open(write(t, dir, "auth.yaml", strings.Replace(withGroups, entry, wrong, 1)), Options{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", wrong, err, want)
		}
	}
}

func TestClaimAt_NameOrPath_FindsTheClaim(t *testing.T) {
	type object = map[string]any
	claims := object{"a.b": 1, "a": object{"b": 2, "c": 3, "my.app": object{"roles": 4}}}
	for path, want := range (object{"a.b": 1, "a.c": 3, "a.my.app.roles": 4, "a.c.d": nil, "a.": nil, "axc": nil}) {
		if got := claimAt(claims, path); got != want {
			t.Errorf("%s: got %v, want %v", path, got, want)
		}
	}
}
