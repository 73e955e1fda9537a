package auth

import (
	"cmp"
	"strings"
	"unicode"
	"unicode/utf8"

	"reparto/internal/host/yamlfile"
)

// End users. A principal may stand for all subjects of an issuer, so that an app's users
// need no entries of their own:
//
//	- name: app
//	  subjects: [{issuer: https://id.example.com, any: true}]
//	  submit: [images.*]
//	  per_subject: {tasks_in_flight: 20, tasks_per_second: 5, burst: 10}
//
// Each user then owns its tasks under a name of its own, such as app/alice.

// maxSubject is the longest subject of an end user, in bytes, as in OpenID Connect.
const maxSubject = 255

// separator is between the names of a principal and of its end user.
const separator = "/"

// HasEndUsers reports whether the principal stands for all subjects of an issuer.
func (p *Principal) HasEndUsers() bool { return p.endUsers }

// UserPrefix is what the names of the principal's end users begin with.
func (p *Principal) UserPrefix() string { return p.Name + separator }

// Owner returns the name under which the caller owns its tasks: that of its principal, or
// of the end user.
func (i Identity) Owner() string {
	if i.User != "" {
		return i.User
	}
	return i.Principal.Name
}

// endUser returns the identity of a subject that has no principal of its own.
func (r *rules) endUser(issuer, name string) (Identity, error) {
	p := r.anySubject[issuer]
	switch {
	case p == nil:
		return refuse(UnknownPrincipal, "no principal has the subject %.200q of %.200q", name, issuer)
	case len(name) > maxSubject || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		return refuse(BadToken, "the subject %.300q has more than %d bytes or control characters", name, maxSubject)
	}
	return Identity{Principal: p, User: p.UserPrefix() + name}, nil
}

// everySubject reads {issuer: ..., any: true}.
func (r *reader) everySubject(p *Principal, issuer string, n yamlfile.Node) error {
	if yes, err := n.Bool(); err != nil || !yes {
		return cmp.Or(err, n.Errorf("is false; leave it out, or write true for all subjects"))
	}
	p.endUsers = true
	r.anySubject[issuer] = p
	return r.once(n, subject{issuer: issuer}, p)
}

// checkEndUsers refuses rights that are too dangerous to grant to every account of an issuer.
func (p *Principal) checkEndUsers(n yamlfile.Node, f map[string]yamlfile.Node) error {
	for _, key := range []string{"per_subject", "repeat_successes", "change_children"} {
		if value, given := f[key]; given && !p.endUsers {
			return value.Errorf("has no effect; it is for a principal with subjects: [{issuer: ..., any: true}]")
		}
	}
	if groups, given := f["groups"]; given && p.endUsers {
		return groups.Errorf("can't be combined with any: true; give the groups a principal of their own")
	}
	if p.endUsers && (p.administer || p.monitor || p.observe || p.payloads || len(p.work) > 0 || len(p.schedule) > 0) {
		return n.Errorf("stands for all subjects of an issuer, so it may only submit and answer; give its other rights to another principal")
	}
	return nil
}
