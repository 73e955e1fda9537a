//go:build unix

package replace

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// longJobs is how many long jobs of each language run during a deploy.
const longJobs = 3

// A site is an application with its balancers.
type site struct {
	testing.TB
	languages    []*language
	drainTimeout time.Duration
	flags        []string // of each balancer
	// oldProgram and newProgram are the balancers before and after the deploy. Empty: today's.
	oldProgram, newProgram string

	front *servers.Relay // the address of the clients, which balances connections
	file  string         // ends the long jobs
	long  []string       // their IDs
}

type balancer struct {
	*testkit.Process
	address string
}

func (s *site) startBalancer(program string, args ...string) (b balancer) {
	s.Helper()
	if program == "" {
		program = binaries.Path(s, "balancer")
	}
	args = slices.Concat([]string{"--drain-timeout", s.drainTimeout.String()}, s.flags, args)
	b.Process, b.address = testkit.StartBalancer(s, program, args...)
	return b
}

func stop(p *testkit.Process) {
	p.Signal(syscall.SIGTERM)
	p.Exit()
}

// startAll starts a process in each language.
func (s *site) startAll(args ...string) {
	s.Helper()
	for _, l := range s.languages {
		l.start(s, args...)
	}
}

func (s *site) dial(address string) *client.Client {
	s.Helper()
	c, err := client.Dial(address, client.WithConnectTimeout(testkit.Patience))
	check(s, err)
	s.Cleanup(func() { c.Close() })
	return c
}

// beginLongJobs returns once they are in their steps, and short jobs run too.
func (s *site) beginLongJobs() {
	s.Helper()
	s.awaitShortJobs()
	s.file = filepath.Join(s.TempDir(), "finish")
	c := s.dial(s.front.Address)
	for _, l := range s.languages {
		job := client.DurableTask{Function: "long-" + l.name, Payload: []byte(strconv.Quote(s.file))}
		for range longJobs {
			id, err := c.Enqueue(s.Context(), job)
			check(s, err)
			s.long = append(s.long, id)
		}
		testkit.Eventually(s, "the long jobs run", func() bool { return len(l.events(longStarted)) == longJobs })
	}
}

// addBacklog enqueues jobs without a worker. Their IDs come before those of the long jobs, which are thus adopted last.
func (s *site) addBacklog(jobs int) {
	s.Helper()
	backlog := make([]client.DurableTask, jobs)
	for i := range backlog {
		backlog[i] = client.DurableTask{ID: fmt.Sprintf("00-%d", i), Function: "backlog"}
	}
	for _, e := range s.dial(s.front.Address).EnqueueAll(s.Context(), backlog) {
		check(s, e.Err)
	}
}

// awaitEnqueues waits until each client has enqueued more jobs than can have been on their way.
func (s *site) awaitEnqueues() {
	s.Helper()
	for _, l := range s.languages {
		want := len(l.events(enqueued)) + 3
		testkit.Eventually(s, "the client goes on in "+l.name, func() bool { return len(l.events(enqueued)) >= want })
	}
}

// awaitShortJobs waits for new short jobs, and until they and all earlier ones have started.
func (s *site) awaitShortJobs() {
	s.Helper()
	s.awaitEnqueues()
	for _, l := range s.languages {
		jobs := l.events(enqueued)
		testkit.Eventually(s, "all short jobs have started in "+l.name, func() bool {
			starts := timesOf(l.events(shortStarted))
			return !slices.ContainsFunc(jobs, func(job event) bool { return starts[job.taskID] == nil })
		})
	}
}

// finishLongJobs ends them once each runs for its new balancer, in its first attempt or in another.
func (s *site) finishLongJobs() {
	s.Helper()
	c := s.dial(s.front.Address)
	for _, id := range s.long {
		testkit.Eventually(s, "a balancer has the worker of each long job", func() bool {
			e, err := c.Explain(s.Context(), id)
			return err == nil && e.State == client.Running
		})
	}
	check(s, os.WriteFile(s.file, nil, 0o600))
	ctx, cancel := context.WithTimeout(s.Context(), testkit.Patience)
	defer cancel()
	for _, id := range s.long {
		_, err := c.Wait(ctx, id)
		check(s, err)
	}
}

// cost is what the application has noticed of a deploy. The pauses are the longest in any language.
type cost struct {
	enqueuePause, startPause      time.Duration
	longRestarted, shortRestarted int
}

// measure runs a deploy beside long jobs. No enqueue may fail, and no job may be lost.
func (s *site) measure(deploy func()) (c cost) {
	s.Helper()
	s.beginLongJobs()
	began := time.Now()
	deploy()
	s.awaitShortJobs()
	s.finishLongJobs()
	for _, l := range s.languages {
		c.enqueuePause = max(c.enqueuePause, longestPause(l.events(enqueued), began))
		c.startPause = max(c.startPause, longestPause(l.events(shortStarted), began))
		c.longRestarted += repeated(l.events(longStarted))
		c.shortRestarted += repeated(l.events(shortStarted))
	}
	return c
}

func (s *site) stopApplication() {
	for _, l := range s.languages {
		for _, p := range l.processes {
			p.Kill()
		}
	}
}
