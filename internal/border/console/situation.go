package console

import (
	"context"
	"fmt"
	"slices"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/border/console/survey"
)

// surveyIntervals is for how many updates open pages keep a survey.
const surveyIntervals = 5

// situation has the facts from which a page derives problems, charts and counts of failures.
type situation struct {
	*survey.Survey
	functions []*pb.Function
	covered   *pb.Coverage
	nodes     *pb.ListNodesResponse
	recents   []recent
	lacking   []string         // covered balancers that are not among recents
	tallies   map[string]tally // of all recents together
	charted   timeRange
}

// situation collects the facts for a page about a function, or about all for "". The caller must
// have listed the functions, which proves its right to see a survey that another has taken.
func (p *page) situation(function string, functions []*pb.Function, covered *pb.Coverage) (s *situation, err error) {
	s = &situation{functions: functions, covered: covered, tallies: map[string]tally{}}
	if s.charted, err = p.timeRange(); err != nil {
		return nil, err
	}
	if s.nodes, err = p.api.admin.ListNodes(p.r.Context(), &pb.ListNodesRequest{}); err != nil {
		return nil, err
	}
	s.Survey = p.survey()
	s.recents, s.lacking = p.recents(recentQuestion{function, s.charted}, covered)
	s.recents[0].Health = Health{StoreError: p.info.GetStoreError(), LinkError: s.nodes.GetLinkError(), Draining: p.info.GetDraining()}
	for _, x := range p.info.GetStalls() {
		s.recents[0].Health.Stalls = append(s.recents[0].Health.Stalls, Stall{x.GetKind(), x.GetFunction(), x.GetProblem(), x.GetRemedy()})
	}
	for _, r := range s.recents {
		for name, t := range r.Tallies {
			s.tallies[name] = s.tallies[name].plus(t)
		}
	}
	return s, nil
}

// survey returns a new survey for a page that is loaded, and a recent one for an update.
func (p *page) survey() *survey.Survey {
	cache, maxAge, cluster := &p.c.surveys.own, time.Duration(0), p.wholeCluster()
	if cluster {
		cache = &p.c.surveys.cluster
	}
	if p.update {
		maxAge = surveyIntervals * p.c.o.Interval
	}
	ctx := context.WithoutCancel(p.r.Context()) // other viewers use it too
	clients, now := survey.Clients{Tasks: p.api.tasks, Admin: p.api.admin, Schedules: p.api.schedules}, p.info.GetTime().AsTime()
	return cache.Get(maxAge, func() *survey.Survey { return survey.Take(ctx, clients, now, cluster) })
}

// failures returns what went wrong with a function in the last hour, except with its calls. The store lacks
// deleted tasks, and the balancers' counters lack the time before their start, so the
// higher number is the better one.
func (s *situation) failures(function string) tally {
	t := s.tallies[function].withoutCalls()
	t.Failed, t.Expired = max(t.Failed, 0), max(t.Expired, 0)
	if g := s.Failed.Recent[function]; g != nil {
		t.Failed = max(t.Failed, g.Tasks)
	}
	if g := s.Expired.Recent[function]; g != nil {
		t.Expired = max(t.Expired, g.Tasks)
	}
	return t
}

// failing returns the functions with failed or expired tasks in the last hour, in order.
func (s *situation) failing() (names []string) {
	for name, t := range s.tallies {
		t = t.withoutCalls()
		if name != "" && max(t.Failed, t.Expired) > 0 {
			names = append(names, name)
		}
	}
	for _, o := range []*survey.Outcomes{&s.Failed, &s.Expired} {
		for name := range o.Recent {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// failedInLastHour returns the numbers of failed tasks of the functions that failing names, and of
// those that have no history of their own. A run counts once, without the children that have made it fail.
func (s *situation) failedInLastHour() (named, others int64) {
	for _, name := range s.failing() {
		var stored int64
		if g := s.Failed.Recent[name]; g != nil {
			stored = g.Tasks - g.Children
		}
		named += max(s.tallies[name].withoutCalls().Failed, stored)
	}
	return named, max(0, s.tallies[""].withoutCalls().Failed-named)
}

// failedFigure returns the figure of the tasks of a function, or of all for "", that have failed in the last hour.
// others is how many of them were no calls.
func (lc locale) failedFigure(s *situation, function string, others int64) figure {
	t := s.tallies[function]
	all := others + t.Calls.WithError
	f := figure{Key: "failed", Name: lc.T["FailedInLastHour"], Value: lc.bound(all, s.Failed.Err == nil), Bad: others > 0}
	if t.Calls.WithError > 0 {
		f.Note = fmt.Sprintf(lc.T["CallsAmongThem"], lc.number(t.Calls.WithError))
	}
	return f
}
