package sim

import (
	"context"
	"slices"
	"time"
)

// This file simulates rolling deploys of a single balancer. As with a container, a new process starts on the same store
// and takes over the balancer's address, and then the old process gets SIGTERM.

// A deployment is one replacement of a balancer's process by a new process.
type deployment struct {
	overlap *fault // the time in which both processes run
	down    *fault // the time from the old process's SIGTERM to its exit; nil before the SIGTERM
}

// addDeploys sets up a simulation for rolling deploys: there is a single balancer, and the workers know only that
// balancer's address.
func (p *plan) addDeploys(d dice) {
	p.Balancers, p.Link, p.Skew, p.OneAddress = 1, false, 0, d.chance(70)
	for i := range p.Workers {
		p.Workers[i].Serves = 0
	}
	p.Features = append(p.Features, longHandlers)
	p.FaultTime = min(p.FaultTime, loadTime/3)
	// In half of the simulations, let deploys be the only disturbance. A fault such as a crash is a valid reason for a
	// task to restart, so the checks would overlook a restart that a deploy has caused at the same time.
	if d.chance(50) {
		p.Faults = nil
	}
}

// sharesStore reports whether the simulation uses a store that several balancer processes can open at once. Otherwise
// its only balancer keeps the tasks in local files.
func (p *plan) sharesStore() bool { return p.Balancers > 1 || p.has(deploys) }

// deployAgainAndAgain replaces the balancer until ctx ends.
func (w *world) deployAgainAndAgain(ctx context.Context) {
	d := diceOf(w.plan.Seed, "deploys")
	for sleep(ctx, d.between(5*time.Second, 40*time.Second)) {
		w.deploy(w.balancers[0], d.between(0, pick(d, 100*time.Millisecond, 5*time.Second)))
	}
}

// deploy starts a new process of the balancer, and stops the old process after both have run for the given duration.
func (w *world) deploy(b *balancer, overlap time.Duration) {
	old, oldServer := b.life.Load(), b.server.Load()
	if oldServer == nil || old.ctx.Err() != nil {
		return
	}
	h := w.history
	d := &deployment{overlap: h.begin(deployBalancer, b.name)}
	defer h.heal(d.overlap)
	h.count("fault: " + string(deployBalancer))
	h.locked(func() { h.deployments = append(h.deployments, d) })
	select {
	case old.replaced <- struct{}{}:
	case <-old.ctx.Done():
		return
	}
	for sleep(old.ctx, 10*time.Millisecond) {
		if next := b.server.Load(); next != nil && next != oldServer {
			break
		}
	}
	sleep(old.ctx, overlap)
	down, _ := old.ending(h, b.name, 0)
	h.locked(func() { d.down = down })
	old.stop()
	<-old.exited
	old.host.Kill()
	h.heal(down)
}

// besideDeploys reports whether a fault is unrelated to deploys, as a crash is. The distinction is needed because the
// simulation records each deploy as two faults: deployment.overlap and deployment.down.
func (h *history) besideDeploys(o *fault) bool {
	return !slices.ContainsFunc(h.deployments, func(d *deployment) bool { return o == d.overlap || o == d.down })
}

var continuesAcrossDeploy = newCheck(deployRestartsNothing, "a healthy worker keeps its attempt")

// checkDeploysRestartNothing checks that a running durable task continues across a deploy, and need not start again.
//
// A fault unrelated to the deploy, such as a crash, is a valid reason for a restart, so the check skips an attempt that
// such a fault may have disturbed. That includes a fault up to ClaimWindow after the task's handler has returned. The
// new balancer waits that long for the worker to reconnect. If a fault keeps the worker away, the balancer rightly
// records the attempt as lost.
func (f *findings) checkDeploysRestartNothing(s *story) {
	h := f.history
	for _, a := range s.attempts {
		for _, d := range h.deployments {
			if a.submitted || d.down == nil || !a.overlaps(d.down.span) {
				continue
			}
			during := span{min(a.delivery.at, d.overlap.from), a.to + f.plan.ClaimWindow}
			disturbs := func(o *fault) bool { return a.meets(o) && h.besideDeploys(o) }
			excused := !f.undisturbed(during, disturbs) || len(spans{during}.within(h.shortages[""])) > 0
			if f.judges(continuesAcrossDeploy, excused) && h.lossOf(a) != never {
				f.report(deployRestartsNothing, []*story{s}, "attempt %d is lost in the deploy at %v", a.number, d.down.span)
			}
		}
	}
}
