package console

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/cluster"
)

// Others are the other balancers of a shared store; see cluster.Cluster.
type Others interface {
	Serve(topic string, handle func(ctx context.Context, question []byte) ([]byte, error))
	AskOthers(ctx context.Context, topic string, question []byte) []cluster.Reply
}

// scope says for which balancers a page speaks. Its exported fields are for templates.
type scope struct {
	Text string
	// Incomplete says that a balancer is missing which the page should show.
	Incomplete bool
	// Other leads to the same page for one balancer, or for all; its Path may be empty.
	Other link
}

// wholeCluster reports whether the page shows all balancers that share the store.
func (p *page) wholeCluster() bool { return p.r.URL.Query().Get("scope") != "balancer" }

// covers sets the scope of the page from the coverage of its main call.
func (p *page) covers(c *pb.Coverage) {
	if len(c.GetNodes())+len(c.GetUnaskedNodes())+len(c.GetSilentNodes())+len(c.GetOutdatedNodes())+len(c.GetLinkedNodes()) < 2 && !c.GetCutOff() {
		return
	}
	query := p.r.URL.Query()
	query.Del("page")
	query.Del("notice")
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

// recentTopic asks a balancer for the recent numbers of a function, or of all for "".
const recentTopic = "console.recent"

// recent is what pages show of a balancer beside the responses of calls. It travels as JSON.
type recent struct {
	// Points has the values of each sampleTime, the latest first; nil where they are unknown.
	Points           [][]float64
	Slots, FreeSlots int
	// Unserved are some functions that have queued tasks there, and no worker.
	Unserved []string `json:",omitempty"`

	balancer string
}

func (c *Console) ownRecent(function string) (r recent) {
	for _, p := range c.history.points(function) {
		i := int(p.age.Round(sampleTime) / sampleTime)
		r.Points = append(r.Points, make([][]float64, max(0, i+1-len(r.Points)))...)
		r.Points[i] = p.values[:]
	}
	if function == "" {
		if r.Unserved = c.history.unserved(); c.o.Slots != nil {
			r.Slots, r.FreeSlots = c.o.Slots()
		}
	}
	return r
}

func (c *Console) answerRecent(_ context.Context, function []byte) ([]byte, error) {
	return json.Marshal(c.ownRecent(string(function)))
}

// recents returns the recent numbers of the balancers that the page covers.
func (p *page) recents(function string, covered *pb.Coverage) []recent {
	all := []recent{p.c.ownRecent(function)}
	if all[0].balancer = covered.GetNode(); len(covered.GetNodes()) < 2 || p.c.o.Others == nil {
		return all
	}
	var lacking []string
	for _, reply := range p.c.o.Others.AskOthers(p.r.Context(), recentTopic, []byte(function)) {
		r := recent{balancer: reply.Balancer}
		switch {
		case !slices.Contains(covered.GetNodes(), reply.Balancer): // the page names it already
		case reply.Err != nil || json.Unmarshal(reply.Answer, &r) != nil:
			lacking = append(lacking, reply.Balancer)
		default:
			all = append(all, r)
		}
	}
	p.Scope.say(p.T["ChartsLack"], lacking)
	return all
}

// sumOfPoints adds up the histories of balancers, oldest first. Of durations, the longest counts.
func sumOfPoints(all []recent) (sum []point) {
	for i := int(historyTime/sampleTime) + 1; i >= 0; i-- {
		p, known := point{age: time.Duration(i) * sampleTime}, false
		for _, r := range all {
			if i >= len(r.Points) || len(r.Points[i]) < int(quantities) {
				continue
			}
			for q := range quantities {
				if known = true; q == waitSeconds || q == runSeconds {
					p.values[q] = max(p.values[q], r.Points[i][q])
				} else {
					p.values[q] += r.Points[i][q]
				}
			}
		}
		if known {
			sum = append(sum, p)
		}
	}
	return sum
}

// unserved returns some functions that had queued tasks and no worker at the last sample.
func (h *history) unserved() (names []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.samples) == 0 {
		return nil
	}
	for _, r := range h.samples[len(h.samples)-1].Functions {
		if r.Queued > 0 && r.Workers == 0 && len(names) < maxProblems {
			names = append(names, r.Function)
		}
	}
	return names
}

// unservedAt returns the balancers at which a function's tasks wait without a worker.
func unservedAt(all []recent, function string) (balancers []string) {
	for _, r := range all {
		if slices.Contains(r.Unserved, function) {
			balancers = append(balancers, clean(r.balancer))
		}
	}
	return balancers
}
