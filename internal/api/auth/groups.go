package auth

import (
	"maps"
	"slices"
	"strings"
	"unicode"

	"reparto/internal/host/yamlfile"
)

// group gives the rights of a principal to all whose JWT has a value in a claim:
//
//	principals:
//	  - name: approvers
//	    groups: [finance]
//	    answer: [refund.*]
type group struct {
	issuer, name string
	principal    *Principal
}

// group reads an entry of a principal's groups: a name, or {issuer: ..., group: ...}.
func (r *reader) group(p *Principal, n yamlfile.Node) error {
	issuer, name, err := r.groupIssuer(n)
	if err != nil {
		return err
	}
	g := group{issuer: issuer, principal: p}
	if g.name, err = name.Text(); err != nil {
		return err
	}
	r.groups = append(r.groups, g)
	return nil
}

// groupIssuer returns the issuer of an entry of groups, and the node with the group's name.
func (r *reader) groupIssuer(n yamlfile.Node) (issuer string, name yamlfile.Node, _ error) {
	if !n.IsMapping() {
		if len(r.issuers) != 1 {
			return "", n, n.Errorf("needs one issuer, and the file has %d; write {issuer: ..., group: ...}", len(r.issuers))
		}
		return slices.Collect(maps.Keys(r.issuers))[0], n, nil
	}
	f, err := n.Fields("issuer", "group")
	if err != nil {
		return "", n, err
	}
	if len(f) != 2 {
		return "", n, n.Errorf("needs an issuer and a group")
	}
	if issuer, err = f["issuer"].Text(); err != nil {
		return "", n, err
	}
	if r.issuers[issuer] == nil {
		return "", n, f["issuer"].Errorf("is %.200q, which is not among the issuers of this file", issuer)
	}
	return issuer, f["group"], nil
}

// ofGroups returns the principal of a JWT's groups, or nil. With several, it is the first in the file, with
// the rights of the others that create nothing. So nothing is owned by a principal that may not create it.
func (r *rules) ofGroups(i *issuer, claims map[string]any) *Principal {
	names := i.groupsIn(claims)
	var found *Principal
	for _, g := range r.groups {
		switch {
		case g.issuer != i.name || !slices.Contains(names, g.name):
		case found == nil:
			found = g.principal
		case found.Name != g.principal.Name:
			found = found.with(g.principal)
		}
	}
	return found
}

// needsGroup reports whether only a group can give a principal to an unknown subject of the issuer.
func (r *rules) needsGroup(i *issuer) bool {
	return r.anySubject[i.name] == nil && slices.ContainsFunc(r.groups, func(g group) bool { return g.issuer == i.name })
}

// with returns a copy of p that also has those rights of other that create nothing.
func (p *Principal) with(other *Principal) *Principal {
	both := *p
	both.answer = slices.Concat(p.answer, other.answer)
	both.administer = p.administer || other.administer
	both.monitor = p.monitor || other.monitor
	both.observe = p.observe || other.observe
	both.payloads = p.payloads || other.payloads
	return &both
}

// member returns the identity of a subject that has a principal by its groups.
func member(p *Principal, subject string) (Identity, error) {
	if len(subject) > maxSubject || strings.ContainsFunc(subject, unicode.IsControl) {
		return refuse(BadToken, "the subject %.300q has more than %d bytes or control characters", subject, maxSubject)
	}
	return Identity{Principal: p, Member: p.UserPrefix() + subject}, nil
}
