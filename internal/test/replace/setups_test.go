//go:build unix

package replace

import (
	"slices"

	"reparto/client/admin"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// A setUp starts the balancers and the application of a site, and returns the deploy of one balancer.
type setUp func(*site) (deploy func())

// inDirectory has a balancer that stops, and starts again.
func inDirectory(s *site) func() {
	flags := []string{"--grpc", testkit.FreePort(s), "--store", "file:" + s.TempDir()}
	old := s.startBalancer(s.oldProgram, flags...)
	s.front = servers.NewRelay(s, old.address)
	s.startAll("worker", s.front.Address)
	s.startAll("client", s.front.Address)
	return func() {
		stop(old.Process)
		s.startBalancer(s.newProgram, flags...)
	}
}

// lone has one balancer on PostgreSQL, which stops after its replacement has started under another name.
func lone(flagsOfOld ...string) setUp {
	return func(s *site) func() {
		old, startNext := s.startLone(flagsOfOld...)
		return func() {
			startNext()
			stop(old.Process)
		}
	}
}

// startLone starts the first balancer of lone, and the application. startNext returns once new connections lead to a
// second balancer, which the first one knows.
func (s *site) startLone(flagsOfOld ...string) (old balancer, startNext func()) {
	database := servers.SharedPostgres(s).Database(s)
	old = s.startBalancer(s.oldProgram, append([]string{"--store", database, "--node", "old"}, flagsOfOld...)...)
	s.front = servers.NewRelay(s, old.address)
	s.startAll("worker", s.front.Address)
	if slices.Contains(s.flags, "--outbox") {
		s.startAll("outbox-client", s.front.Address, database)
	} else {
		s.startAll("client", s.front.Address)
	}
	return old, func() {
		next := s.startBalancer(s.newProgram, "--store", database, "--node", "new")
		s.awaitSecond(old.address)
		s.front.Redirect(next.address)
	}
}

// awaitSecond waits until a balancer knows another one.
func (s *site) awaitSecond(address string) {
	c := admin.New(s.dial(address))
	testkit.Eventually(s, "there are two balancers", func() bool {
		nodes, err := c.Nodes(s.Context())
		return err == nil && len(nodes) == 2
	})
}

// several has two balancers with workers at each. One stops, and starts again after the other has adopted its jobs, as
// a pod of the chart does.
func several(flags ...string) setUp {
	return func(s *site) func() {
		s.flags = slices.Concat(s.flags, flags, []string{"--store", servers.SharedPostgres(s).Database(s)})
		identity := []string{"--node", "a", "--grpc", testkit.FreePort(s)}
		a, b := s.startBalancer(s.oldProgram, identity...), s.startBalancer(s.newProgram, "--node", "b")
		s.awaitSecond(a.address)
		s.front = servers.NewRelay(s, a.address)
		s.startAll("worker", a.address)
		a.WaitLines(len(s.languages), "worker registered")
		s.startAll("worker", b.address)
		b.WaitLines(len(s.languages), "worker registered")
		s.startAll("client", s.front.Address)
		return func() {
			s.front.Redirect(b.address)
			stop(a.Process)
			b.WaitLine("tasks adopted")
			s.startBalancer(s.newProgram, identity...)
		}
	}
}

// embedded has a replica in Go, which stops after the next one has started.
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

// withBacklog adds jobs that wait throughout.
func withBacklog(jobs int, begin setUp) setUp {
	return func(s *site) func() {
		deploy := begin(s)
		s.addBacklog(jobs)
		return deploy
	}
}
