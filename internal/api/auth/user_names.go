package auth

import (
	"maps"
	"slices"
	"strings"

	"reparto/internal/host/yamlfile"
)

// User names. End users and members of groups are named PRINCIPAL/SUBJECT, without their issuer. An end user owns its
// tasks under that name, and a member signs its answers and signals with it. So one name must not stand for two people.

// userIssuers returns the sorted issuers whose subjects get a name below a principal.
func (r *rules) userIssuers(p *Principal) []string {
	issuers := map[string]bool{}
	for issuer, other := range r.anySubject {
		if other == p {
			issuers[issuer] = true
		}
	}
	for _, g := range r.groups {
		if g.principal == p {
			issuers[g.issuer] = true
		}
	}
	return slices.Sorted(maps.Keys(issuers))
}

// checkUserIssuers refuses a principal with the users of several issuers, unless it has same_users. f has its fields.
func (r *reader) checkUserIssuers(p *Principal, f map[string]yamlfile.Node) (err error) {
	same := false
	if n, given := f["same_users"]; given {
		if same, err = n.Bool(); err != nil {
			return err
		}
	}
	issuers := r.userIssuers(p)
	if len(issuers) < 2 && same {
		return f["same_users"].Errorf("has no effect; it is for a principal with the end users or groups of several issuers")
	}
	if len(issuers) < 2 || same {
		return nil
	}
	field, danger := "groups", "could answer in each other's name"
	if p.endUsers {
		field, danger = "subjects", "could read and cancel each other's tasks"
	}
	return f[field].Errorf("has the users of the issuers %.200q, so two people with equal subjects %s; give each issuer "+
		"its own principal, or add same_users: true to %q if equal subjects are the same person", issuers, danger, p.Name)
}

// checkUserNames refuses principal names that could collide with those of users.
func (r *reader) checkUserNames(list yamlfile.Node) error {
	withUsers := map[*Principal]string{}
	for _, g := range r.groups {
		withUsers[g.principal] = "a member"
	}
	for _, p := range r.anySubject {
		withUsers[p] = "an end user"
	}
	for p, user := range withUsers {
		for name := range r.byName {
			if strings.HasPrefix(name, p.UserPrefix()) {
				return list.Errorf("has the name %q, which is like that of %s of %q; rename one of them", name, user, p.Name)
			}
		}
	}
	return nil
}
