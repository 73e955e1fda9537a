//go:build unix

package replace

import (
	"slices"

	"reparto/client/admin"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// A setUp starts the balancers and the application for a test. It returns a function that replaces one balancer, as a
// deploy does.
type setUp func(*site) (deploy func())

// inDirectory sets up one balancer with a data directory. The deploy stops the balancer, and then starts it again.
func inDirectory(s *site) func() {
	flags := []string{"--grpc", testkit.FreePort(s), "--store", "file:" + s.TempDir()}
	old := s.startBalancer(flags...)
	s.front = servers.NewRelay(s, old.address)
	s.startAll("worker", s.front.Address)
	s.startAll("client", s.front.Address)
	return func() {
		stop(old.Process)
		s.startBalancer(flags...)
	}
}

// lone sets up one balancer on PostgreSQL. The deploy starts a replacement under a different name, and then stops the
// old balancer.
func lone(flagsOfOld ...string) setUp {
	return func(s *site) func() {
		old, startNext := s.startLone(flagsOfOld...)
		return func() {
			startNext()
			stop(old.Process)
		}
	}
}

// startLone starts one balancer on PostgreSQL, and the application. The returned function starts a second balancer,
// waits until the first has seen it, and directs new connections to the second.
func (s *site) startLone(flagsOfOld ...string) (old balancer, startNext func()) {
	database := servers.SharedPostgres(s).Database(s)
	old = s.startBalancer(append([]string{"--store", database, "--node", "old"}, flagsOfOld...)...)
	s.front = servers.NewRelay(s, old.address)
	s.startAll("worker", s.front.Address)
	if slices.Contains(s.flags, "--outbox") {
		s.startAll("outbox-client", s.front.Address, database)
	} else {
		s.startAll("client", s.front.Address)
	}
	return old, func() {
		next := s.startBalancer("--store", database, "--node", "new")
		s.awaitSecond(old.address)
		s.front.Redirect(next.address)
	}
}

// awaitSecond waits until the balancer at this address lists two balancers in its cluster.
func (s *site) awaitSecond(address string) {
	c := admin.New(s.dial(address))
	testkit.Eventually(s, "there are two balancers", func() bool {
		nodes, err := c.Nodes(s.Context())
		return err == nil && len(nodes) == 2
	})
}

// A pair is two balancers on PostgreSQL. The clients begin at the balancer a.
type pair struct {
	*site
	a, b balancer
}

// startPair starts two balancers on one database, and waits until they have seen each other.
func (s *site) startPair(flags []string) pair {
	s.flags = slices.Concat(s.flags, flags, []string{"--store", servers.SharedPostgres(s).Database(s)})
	p := pair{site: s}
	p.a = s.startBalancer("--node", "a", "--grpc", testkit.FreePort(s))
	p.b = s.startBalancer("--node", "b", "--grpc", testkit.FreePort(s))
	s.awaitSecond(p.a.address)
	s.awaitSecond(p.b.address)
	s.front = servers.NewRelay(s, p.a.address)
	return p
}

// startWorkers starts a worker in each language, which knows only this balancer.
func (p pair) startWorkers(at balancer) {
	p.startAll("worker", at.address)
	at.WaitLines(len(p.languages), "worker registered")
}

// restart stops a balancer, and starts it again.
func (p pair) restart(old balancer, name string) {
	stop(old.Process)
	p.startBalancer("--node", name, "--grpc", old.address)
}

// several sets up two balancers, each with workers. The deploy restarts one balancer under its name, as in a rolling
// update with the Helm chart.
func several(flags ...string) setUp {
	return func(s *site) func() {
		p := s.startServedPair(flags)
		return func() {
			s.front.Redirect(p.b.address)
			p.restart(p.a, "a")
		}
	}
}

// scaledDown is like several, but the balancer never returns.
func scaledDown(flags ...string) setUp {
	return func(s *site) func() {
		p := s.startServedPair(flags)
		return func() {
			s.front.Redirect(p.b.address)
			stop(p.a.Process)
			p.b.WaitLine("tasks adopted")
		}
	}
}

// startServedPair is startPair with the application, which has workers at each balancer.
func (s *site) startServedPair(flags []string) pair {
	p := s.startPair(flags)
	p.startWorkers(p.a)
	p.startWorkers(p.b)
	s.startAll("client", s.front.Address)
	return p
}

// handedOver sets up two linked balancers. One has the clients, and the other has the workers. The deploy restarts the
// balancer of the workers.
func handedOver(s *site) func() {
	p := s.startPair([]string{"--link", "store"})
	p.startWorkers(p.b)
	s.startAll("client", s.front.Address)
	return func() { p.restart(p.b, "b") }
}

// behindProxy sets up two balancers whose workers and clients all connect through one proxy. The deploy restarts the
// balancer that they have used, so they move to the other one.
func behindProxy(s *site) func() {
	p := s.startPair(nil)
	s.startAll("worker", s.front.Address)
	s.startAll("client", s.front.Address)
	return func() {
		s.front.Redirect(p.b.address)
		stop(p.a.Process)
		p.b.WaitLine("adopting the tasks")
		s.startBalancer("--node", "a")
	}
}

// embedded sets up a Go application with an embedded balancer. The deploy starts a second replica, and then stops the
// first.
func embedded(s *site) func() {
	s.languages = onlyGo()
	database := servers.SharedPostgres(s).Database(s)
	start := func(name string) balancer {
		address := testkit.FreePort(s)
		replica := s.languages[0].start(s, "replica", database, address, name, s.drainTimeout.String())
		replica.WaitLine("^" + string(shortStarted))
		return balancer{replica, address}
	}
	old := start("old")
	s.front = servers.NewRelay(s, old.address)
	return func() {
		s.front.Redirect(start("new").address)
		stop(old.Process)
	}
}

// withBacklog extends a setUp with the given number of jobs that stay queued during the whole deploy.
func withBacklog(jobs int, begin setUp) setUp {
	return func(s *site) func() {
		deploy := begin(s)
		s.addBacklog(jobs)
		return deploy
	}
}
