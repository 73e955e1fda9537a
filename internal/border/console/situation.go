package console

import (
	"fmt"

	pb "reparto/gen/reparto/v1"
)

// situation has the facts from which a page derives problems, charts and counts of failures.
type situation struct {
	listed    *problemList
	stored    map[string]storedFailures // those of listed
	functions []*pb.Function
	covered   *pb.Coverage
	recents   []recent
	lacking   []string         // covered balancers that are not among recents
	tallies   map[string]tally // of all recents together
	charted   timeRange
}

// situation collects the facts for a page about a function, or about all for "". The caller must
// have listed the functions; see listProblems.
func (p *page) situation(function string, functions []*pb.Function, covered *pb.Coverage) (s *situation, err error) {
	s = &situation{functions: functions, covered: covered, tallies: map[string]tally{}}
	if s.charted, err = p.timeRange(); err != nil {
		return nil, err
	}
	s.listed = p.listProblems()
	s.stored = s.listed.failures()
	s.recents, s.lacking = p.recents(recentQuestion{function, s.charted}, covered)
	for _, r := range s.recents {
		for name, t := range r.Tallies {
			s.tallies[name] = s.tallies[name].plus(t)
		}
	}
	return s, nil
}

// failures returns how many tasks of a function have failed in the last hour, except its calls. The store lacks
// deleted tasks, and the balancers' counters lack the time before their start, so the
// higher number is the better one.
func (s *situation) failures(function string) int64 {
	return max(s.tallies[function].failedJobs(), s.stored[function].tasks)
}

// failedInLastHour returns that number for all functions. A run counts once, without the children that have made it fail.
func (s *situation) failedInLastHour() (n int64) {
	for name, t := range s.tallies {
		if _, isStored := s.stored[name]; name != "" && !isStored {
			n += max(t.failedJobs(), 0)
		}
	}
	for name, stored := range s.stored {
		n += max(s.tallies[name].failedJobs(), stored.tasks-stored.children)
	}
	return max(n, s.tallies[""].failedJobs()) // some functions may have no history of their own
}

// failedFigure returns the figure of the tasks of a function, or of all for "", that have failed in the last hour.
// others is how many of them were no calls.
func (lc locale) failedFigure(s *situation, function string, others int64) figure {
	t := s.tallies[function]
	all := others + t.Calls.WithError
	f := figure{Key: "failed", Name: lc.T["FailedInLastHour"], Value: lc.bound(all, s.listed.hasAllFailures()), Bad: others > 0}
	if t.Calls.WithError > 0 {
		f.Note = fmt.Sprintf(lc.T["CallsAmongThem"], lc.number(t.Calls.WithError))
	}
	return f
}
