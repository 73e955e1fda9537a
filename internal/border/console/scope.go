package console

import (
	"fmt"
	"strings"

	pb "reparto/gen/reparto/v1"
)

// scope says for which balancers a page speaks. Its exported fields are for templates.
type scope struct {
	Text string
	// Incomplete says that a balancer is missing which the page should show.
	Incomplete bool
	// Other leads to the same page for one balancer, or for all; its Path may be empty.
	Other link
}

// wholeCluster reports whether the page shows all balancers that share the store.
func (rq request) wholeCluster() bool { return rq.r.URL.Query().Get("scope") != "balancer" }

// covers sets the scope of the page from the coverage of its main call.
func (p *page) covers(c *pb.Coverage) {
	if len(c.GetNodes())+len(c.GetUnaskedNodes())+len(c.GetSilentNodes())+len(c.GetOutdatedNodes())+len(c.GetLinkedNodes()) < 2 && !c.GetCutOff() {
		return
	}
	query := p.r.URL.Query()
	query.Del("page")
	s := &scope{}
	if len(c.GetNodes()) > 1 {
		query.Set("scope", "balancer")
		s.say(p.T["ShowsAll"], c.GetNodes())
		s.Other = link{Name: p.T["ToBalancer"], Path: p.r.URL.Path + "?" + query.Encode()}
	} else {
		s.say(p.T["ShowsOne"], []string{c.GetNode()})
	}
	if len(c.GetUnaskedNodes()) > 0 {
		query.Del("scope")
		s.Other = link{Name: p.T["ToCluster"], Path: strings.TrimSuffix(p.r.URL.Path+"?"+query.Encode(), "?")}
	}
	s.say(p.T["LacksSilent"], c.GetSilentNodes())
	s.say(p.T["LacksOutdated"], c.GetOutdatedNodes())
	s.say(p.T["LacksLinked"], c.GetLinkedNodes())
	if c.GetCutOff() {
		s.say(p.T["IsCutOff"], []string{c.GetNode()})
	}
	s.Incomplete = c.GetCutOff() || len(c.GetSilentNodes())+len(c.GetOutdatedNodes()) > 0
	p.Scope = s
}

// coversOwn sets the scope of a page that always describes the balancer that serves it.
func (p *page) coversOwn() {
	if c := p.info.GetCoverage(); len(c.GetUnaskedNodes())+len(c.GetLinkedNodes()) > 0 {
		p.Scope = &scope{}
		p.Scope.say(p.T["ShowsOne"], []string{c.GetNode()})
	}
}

// say adds a sentence about some balancers, if there are any.
func (s *scope) say(format string, balancers []string) {
	if len(balancers) > 0 {
		s.Text = strings.TrimSpace(s.Text + " " + fmt.Sprintf(format, clean(strings.Join(balancers, ", "))))
	}
}

// listFilter says which rows a list leaves out. Its fields are for templates.
type listFilter struct {
	Conditions []named
	// All is the path of the same list without the filter.
	All string
}

// showFilter names the conditions of a list above it, if there are any.
func (p *page) showFilter(conditions []named) {
	if len(conditions) == 0 {
		return
	}
	p.Filtered = &listFilter{Conditions: conditions, All: p.r.URL.Path}
	if !p.wholeCluster() {
		p.Filtered.All += "?scope=balancer"
	}
}
