package server

import (
	"context"
	"time"

	"reparto/internal/engine/stall"
	"reparto/internal/wire/loop"
)

const (
	// probationStep is the shortest probation, and the time between two looks at it.
	probationStep = time.Second
	// probationOfRepeats is how long a balancer must outlive its claim window, if it has had to repeat tasks.
	probationOfRepeats = time.Minute
)

var restartStall = stall.Stall{
	Problem: "this balancer keeps restarting, and after each start its running tasks wait for their workers again",
	Remedy:  "find out why its process ends, or start another one, which will take the tasks over",
}

// passProbation calls postgres.Store.EndProbation in time, unless ctx ends first. A balancer whose workers have claimed
// all their tasks passes at once: its crashes stop no task, and an adopter might repeat them.
func (s *Server) passProbation(ctx context.Context) {
	window, stalls := s.dispatch.Limits().ClaimWindow, s.dispatch.Stalls()
	waitsAgain := s.postgres.FailedProbation() && !s.nobodyClaims()
	for loop.Sleep(ctx, probationStep) {
		info := s.dispatch.Info()
		awaitsClaims := info.Unclaimed > 0 && info.Uptime < window
		if waitsAgain && awaitsClaims {
			stalls.Set(stall.Restarts, restartStall)
		} else {
			stalls.Set(stall.Restarts)
		}
		passed := info.Unclaimed == 0 || info.Uptime >= window+probationOfRepeats
		if passed && s.postgres.EndProbation(ctx) == nil { // the beats report an outage
			return
		}
	}
}
