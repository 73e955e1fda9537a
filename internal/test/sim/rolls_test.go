package sim

import (
	"context"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// This file simulates rolling restarts of several balancers. One after the other gets SIGTERM, and starts again under
// its name within its lease.

// A restart is one step of a roll.
type restart struct {
	down   *fault // from the SIGTERM until the next process serves
	exited moment
}

// addRolls sets up a simulation for rolls. Jobs outlast the drain, and each worker returns to the balancer that it has
// served.
func (p *plan) addRolls(d dice) {
	p.several(d)
	for i := range p.Workers {
		if p.Workers[i].Serves == anyBalancer {
			p.Workers[i].Serves = everyBalancer
		}
	}
	p.Link = p.Link || d.chance(30)
	p.Features = append(p.Features, longHandlers)
	p.DrainTimeout, p.FaultTime = min(p.DrainTimeout, 5*time.Second), min(p.FaultTime, loadTime/3)
	if d.chance(80) { // a fault beside the roll excuses a restart
		p.Faults = nil
	}
}

// roll restarts one balancer after the other, in the first half of the load. A platform with a short grace period kills
// some of them during their drain. That does not happen with the link, where only an exit announces the restart.
func (w *world) roll(ctx context.Context) {
	ctx, stop := context.WithTimeout(ctx, loadTime/2)
	defer stop()
	d, h := diceOf(w.plan.Seed, string(rolls)), w.history
	for turn := 0; sleep(ctx, d.between(3*time.Second, 15*time.Second)); turn++ {
		b := w.balancers[turn%len(w.balancers)]
		old, oldServer := b.life.Load(), b.server.Load()
		if oldServer == nil || old.ctx.Err() != nil {
			continue
		}
		h.count("fault: roll")
		down, _ := old.ending(h, b.name, d.between(0, w.plan.Lease/2))
		old.stop()
		gracePeriod := time.Hour
		if !w.plan.Link && d.chance(30) {
			gracePeriod = 900 * time.Millisecond
		}
		select {
		case <-old.exited:
		case <-time.After(gracePeriod):
			w.end(&b.process, true, 0)
		}
		h.locked(func() { h.restarts = append(h.restarts, restart{down, h.now()}) })
		for sleep(w.ctx, 100*time.Millisecond) {
			if next := b.server.Load(); next != nil && next != oldServer {
				break
			}
		}
	}
}

var continuesAcrossRoll = newCheck(rollRestartsNothing, "a job that outlasts the drain starts once")

// checkRollsRestartNothing checks that no balancer gives up a durable attempt that runs when a balancer of the roll exits.
// As in checkDeploysRestartNothing, any other fault until ClaimWindow after the attempt's end is an excuse.
func (f *findings) checkRollsRestartNothing(s *story) {
	h := f.history
	for _, a := range s.attempts {
		outlasts := func(r restart) bool { return a.from < r.exited && r.exited < a.to }
		if a.submitted || !slices.ContainsFunc(h.restarts, outlasts) {
			continue
		}
		during := span{a.delivery.at, a.to + f.plan.ClaimWindow}
		disturbs := func(o *fault) bool {
			isRoll := slices.ContainsFunc(h.restarts, func(r restart) bool { return o == r.down })
			return a.meets(o) && !isRoll
		}
		excused := !f.undisturbed(during, disturbs) || len(spans{during}.within(h.shortages[""])) > 0
		if f.judges(continuesAcrossRoll, excused) && h.isGivenUp(a) {
			f.report(rollRestartsNothing, []*story{s}, "attempt %d is lost", a.number)
		}
	}
}

// isGivenUp reports whether the store has ever had an attempt as lost, with its worker or with a linked balancer.
func (h *history) isGivenUp(a *attempt) bool {
	assigned := h.assignmentOf(a)
	if assigned == nil {
		return false
	}
	lost := func(o task.Attempt) bool {
		lostWithPeer := o.Failure != nil && o.Failure.Reason == task.ReasonPeerLost
		return o.Token == assigned.lastAttempt().Token && (isLost(o) || lostWithPeer)
	}
	return slices.ContainsFunc(h.versionsOf(a.story.id), func(v *version) bool { return slices.ContainsFunc(v.attempts, lost) })
}
