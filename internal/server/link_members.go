package server

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"reparto/internal/engine/stall"
	"reparto/internal/wire/loop"
)

const (
	// membersInterval is the time between two comparisons of the store's balancers with those on the link.
	membersInterval = 5 * time.Second
	// joinPatience is how long a balancer may take from opening the store to joining the link.
	joinPatience = 30 * time.Second

	unlinkedRemedy = "start every reparto-balancer of this database with --link store"
)

// watchMembers reports the balancers that share the store and are not on its link, until ctx ends. Such a balancer
// adopts tasks like any other, and can't pass them on.
func (s *Server) watchMembers(ctx context.Context) {
	since, logged := map[string]time.Time{}, ""
	for loop.Sleep(ctx, membersInterval) {
		unlinked := s.unlinked()
		maps.DeleteFunc(since, func(name string, _ time.Time) bool { return !slices.Contains(unlinked, name) })
		var late []string
		for _, name := range unlinked {
			if since[name].IsZero() {
				since[name] = time.Now()
			} else if time.Since(since[name]) >= joinPatience {
				late = append(late, name)
			}
		}
		if names := strings.Join(late, ", "); names != logged {
			logged = names
			s.reportUnlinked(names)
		}
	}
}

// unlinked returns the names of the balancers that are connected to the store, but not to the link. It returns none
// while this balancer's own link fails.
func (s *Server) unlinked() (names []string) {
	if s.LinkError() != nil {
		return nil
	}
	for _, n := range s.nodes() {
		if n.Connected && !n.Self && n.Link == nil {
			names = append(names, n.Name)
		}
	}
	return names
}

func (s *Server) reportUnlinked(names string) {
	if names == "" {
		s.dispatch.Stalls().Set(stall.Link)
		return
	}
	const problem = "balancers on this database are not on its link, so their tasks reach no worker of the others"
	s.dispatch.Stalls().Set(stall.Link, stall.Stall{Problem: problem + ": " + names, Remedy: unlinkedRemedy})
	s.o.Log.Warn(problem, "balancers", names, "do", unlinkedRemedy)
}
