package server

import (
	"cmp"
	"context"
	"net"
	"runtime"
	"strconv"
	"time"

	"reparto/internal/api/detect"
	"reparto/internal/engine/cluster"
	"reparto/internal/engine/problem"
)

// watchProblems runs the one loop that looks for problems and logs them. It returns when ctx ends.
func (s *Server) watchProblems(ctx context.Context) {
	var checks []func(late time.Duration)
	if s.o.embedded() {
		handlers := func() int { return s.dispatch.Info().Handlers }
		checks = append(checks, starvation{s.dispatch.Problems(), handlers, runtime.Gosched}.check)
	}
	if s.o.Link.URL == StoreLink {
		checks = append(checks, s.checkLinkMembers)
	}
	s.services.Monitor().Run(ctx, s.commandFlags("localhost"), checks...)
}

// rosterLimit is how long a stop waits for the store to take the roster of functions.
const rosterLimit = time.Second

// saveRoster stores the latest changes of the roster, which the next balancer needs to recognize dead pools.
func (s *Server) saveRoster(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, rosterLimit)
	defer cancel()
	s.services.Monitor().SaveRoster(ctx)
}

// neighbours describes the other balancers for the detectors.
func (s *Server) neighbours() detect.Neighbours {
	n := detect.Neighbours{HasLink: s.o.Link.URL != "" || s.o.Link.Transport != nil}
	n.HaveOwnStores = n.HasLink && s.o.Link.URL != StoreLink
	if s.cluster != nil {
		n.Store, n.Lease = s.cluster, cmp.Or(s.o.Cluster.Lease, cluster.DefaultLease)
	}
	return n
}

// commandFlags returns the flags with which a reparto command reaches this balancer, for a user who knows its machine
// by the name host. It leaves out what is the command's default.
func (s *Server) commandFlags(host string) (flags []string) {
	switch address := s.Addr().(type) {
	case *net.UnixAddr:
		flags = []string{"--balancer", "unix:" + address.Name}
	case *net.TCPAddr:
		if !address.IP.IsUnspecified() {
			host = address.IP.String()
		}
		if at := net.JoinHostPort(host, strconv.Itoa(address.Port)); at != "localhost:9090" && at != "127.0.0.1:9090" {
			flags = []string{"--balancer", at}
		}
	}
	if s.o.TLS != nil {
		flags = append(flags, "--tls")
	}
	return flags
}

// checkLinkMembers reports the balancers that share the store and are not on its link. Such a balancer adopts tasks like
// any other, and can't pass them on. While this balancer's own link fails, it can't tell.
func (s *Server) checkLinkMembers(time.Duration) {
	var facts []problem.Fact
	for _, n := range s.nodes() {
		isUnlinked := n.Connected && !n.Self && n.Link == nil
		if isUnlinked && s.LinkError() == nil {
			facts = append(facts, problem.Fact{Subject: n.Name})
		}
	}
	s.dispatch.Problems().Set(problem.Link, facts...)
}

const (
	// starvingDelay is the scheduling delay at which the balancer's heartbeats risk being late. One heartbeat has to
	// get a processor several times, so the delays add up.
	starvingDelay = 500 * time.Millisecond
	// fewHandlers is the most running handlers beside which such a delay must have another cause.
	fewHandlers = 16
	// starvationLasts is for how long one such delay is listed.
	starvationLasts = time.Minute
)

// starvation reports if an application's handlers leave its embedded balancer too little processor time. It measures
// how long a goroutine waits for a processor. Late heartbeats would be no proof, since a slow store delays them too.
type starvation struct {
	problems *problem.Board
	handlers func() int // returns the number of running handlers
	// yield makes the calling goroutine wait behind all runnable goroutines. The lateness of a sleep alone could miss
	// that wait, since Go may run a goroutine that a timer wakes ahead of the others.
	yield func()
}

func (v starvation) check(late time.Duration) {
	began, handlers := time.Now(), v.handlers()
	if handlers <= fewHandlers {
		return
	}
	v.yield()
	if late += time.Since(began); late >= starvingDelay {
		details := problem.Details("late", problem.Rounded(late), "handlers", handlers, "processors", runtime.GOMAXPROCS(0))
		v.problems.Fail(problem.Fact{Kind: problem.Starved, Details: details}, "", starvationLasts)
	}
}
