//go:build unix

package replace

import (
	"slices"
	"syscall"
	"testing"

	"reparto/client/admin"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// These tests run a lone balancer with the flags that the manual advises.
var advised = []string{"--one-address", "--node", "shop"}

const (
	leavesOutbox = "leaves the outbox to one that has"
	takesOutbox  = "relays the outbox from now on"
)

// startAdvised starts such a balancer, and a worker behind the proxy.
func (s *site) startAdvised(flagsOfOld ...string) (old balancer, database string) {
	database = servers.SharedPostgres(s).Database(s)
	s.flags = slices.Concat(advised, []string{"--store", database})
	old = s.startBalancer(flagsOfOld...)
	s.front = servers.NewRelay(s, old.address)
	s.startAll("worker", s.front.Address)
	old.WaitLine("worker registered")
	return old, database
}

// overlap starts the next balancer beside the old one, and directs new connections to it.
func (s *site) overlap(old balancer) balancer {
	next := s.startBalancer("--outbox")
	s.awaitSecond(old.address)
	s.front.Redirect(next.address)
	return next
}

func TestOverlap_FixedName_JobsKeepStartingAndDeploysAndKillsRestartNone(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := &site{TB: t, languages: onlyGo(), drainTimeout: endless}
	current, database := s.startAdvised("--outbox")
	s.startAll("outbox-client", s.front.Address, database)
	s.beginLongJobs()
	for range testkit.Scale(1, 4) {
		next := s.overlap(current)
		next.WaitLine(leavesOutbox)
		for range 5 { // each time, the next balancer could take a row, which would then not start
			s.awaitShortJobs()
		}
		stop(current.Process)
		s.awaitShortJobs()
		if next.Count("has the name of this balancer") > 0 {
			t.Error("the next balancer warns of its name")
		}

		next.Kill()
		current = s.startBalancer("--outbox")
		s.front.Redirect(current.address)
		s.awaitShortJobs()
	}
	s.finishLongJobs()
	if n := repeated(s.languages[0].events(longStarted)); n != 0 {
		t.Errorf("%d long jobs have started again", n)
	}
}

// awaitRelayed commits rows to the outbox, and waits until this balancer holds some of their jobs.
func (s *site) awaitRelayed(by balancer, database string) {
	s.Helper()
	s.startAll("outbox-client", by.address, database)
	c := admin.New(s.dial(by.address))
	testkit.Eventually(s, "the balancer without workers has relayed rows", func() bool {
		for f, err := range c.Functions(s.Context()) {
			if err == nil && f.Queued > 0 {
				return true
			}
		}
		return false
	})
}

func TestOverlap_OldBalancerHasNoRelay_TheNextOneRelays(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := &site{TB: t, languages: onlyGo(), drainTimeout: endless}
	old, database := s.startAdvised()
	s.awaitRelayed(s.overlap(old), database)
}

func TestOverlap_OldBalancerFails_TheNextOneRelays(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	for name, signal := range map[string]syscall.Signal{"it hangs": syscall.SIGSTOP, "it is killed": syscall.SIGKILL} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &site{TB: t, languages: onlyGo(), drainTimeout: endless}
			old, database := s.startAdvised("--outbox")
			next := s.startBalancer("--outbox") // the worker never gets there
			next.WaitLine(leavesOutbox)
			old.Signal(signal)
			next.WaitLine(takesOutbox)
			s.awaitRelayed(next, database)
		})
	}
}
