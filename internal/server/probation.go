package server

import (
	"context"
	"time"

	"reparto/internal/engine/problem"
	"reparto/internal/wire/loop"
)

const (
	// probationStep is how often a newly started balancer checks whether it can declare itself stable, that is, not in
	// a crash loop. The first check also comes after this time.
	probationStep = time.Second
	// probationOfRepeats is how long a restarted balancer must stay up to count as stable, after it has given up
	// waiting for a worker. In that time it can run that worker's tasks again, which a balancer in a crash loop never
	// gets to do.
	probationOfRepeats = time.Minute
)

// passProbation waits until a newly started balancer counts as stable, and records that in the store. It returns early
// if ctx ends. A balancer that is not yet stable is on probation. If it crashes on probation and restarts, it assumes
// that it is in a crash loop, and leaves its stored tasks to any balancer that has been up for longer.
//
// The probation ends as soon as the workers of all running tasks have reconnected and reclaimed their tasks. The
// workers have then shown that they return to this balancer after a restart. So this balancer should keep the tasks
// even if it crashes again. If a different balancer took the tasks over, the workers might never connect there, and
// that balancer would run the tasks a second time.
//
// For example, a balancer restarts, loads the running tasks t1 and t2, and gives their workers a window of 20 s to
// reconnect. Every second it checks Unclaimed, the number of these tasks that no worker has reclaimed.
//
//  1. At 0.5 s, the worker of t1 reconnects and reclaims t1. The check at 1 s finds Unclaimed = 1, and waits.
//  2. If the worker of t2 reclaims t2 at 2.5 s, the check at 3 s finds Unclaimed = 0, and ends the probation.
//  3. If that worker has died instead, the balancer stops waiting for it at 20 s, and can run t2 again. Unclaimed stays
//     1, so the probation ends at 80 s: the window plus probationOfRepeats.
//
// A balancer that starts after a crash on probation also warns operators that it keeps restarting. The warning lasts
// while the balancer waits for the workers: until 3 s in case 2, and until 20 s in case 3.
func (s *Server) passProbation(ctx context.Context) {
	window, problems := s.dispatch.Limits().ClaimWindow, s.dispatch.Problems()
	waitsAgain := s.postgres.FailedProbation() && !s.nobodyClaims()
	for loop.Sleep(ctx, probationStep) {
		info := s.dispatch.Info()
		awaitsClaims := info.Unclaimed > 0 && info.Uptime < window
		if waitsAgain && awaitsClaims {
			problems.Set(problem.Restarts, problem.Fact{})
		} else {
			problems.Set(problem.Restarts)
		}
		passed := info.Unclaimed == 0 || info.Uptime >= window+probationOfRepeats
		// On an error, try again; the cluster's heartbeats already report an outage of the store.
		if passed && s.postgres.EndProbation(ctx) == nil {
			return
		}
	}
}
