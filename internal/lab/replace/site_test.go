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

// longJobs is how many long jobs run during a deploy, per SDK language. A long job runs until the test lets it end.
const longJobs = 3

// A site is the system that one test runs: the balancers, and the clients and workers of the test application.
type site struct {
	testing.TB
	languages    []*language
	drainTimeout time.Duration
	flags        []string // passed to every balancer

	front *servers.Relay // a TCP proxy that plays the load balancer to which the clients connect
	file  string         // the long jobs end once this file exists
	long  []string       // the IDs of the long jobs
}

type balancer struct {
	*testkit.Process
	address string
}

func (s *site) startBalancer(args ...string) (b balancer) {
	s.Helper()
	args = slices.Concat([]string{"--drain-timeout", s.drainTimeout.String()}, s.flags, args)
	b.Process, b.address = testkit.StartBalancer(s, binaries.Path(s, "balancer"), args...)
	return b
}

func stop(p *testkit.Process) {
	p.Signal(syscall.SIGTERM)
	p.Exit()
}

// startAll starts the test application with the given arguments, once in each language.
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

// beginLongJobs waits until the application is processing short jobs, and then enqueues the long jobs. It returns once
// each long job has reached the step in which it waits for s.file to exist.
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

// addBacklog enqueues jobs that stay queued, since no worker serves them. A replacement balancer loads the stored jobs
// in the order of their IDs. The backlog's IDs sort first, so the running jobs load last, which is the worst case.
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

// awaitEnqueues waits until each client has completed an enqueue that began after this call. A client prints a line
// after each enqueue. One line may be printed but not yet read, and one enqueue may be under way. So awaitEnqueues
// waits for three more lines.
func (s *site) awaitEnqueues() {
	s.Helper()
	for _, l := range s.languages {
		want := len(l.events(enqueued)) + 3
		testkit.Eventually(s, "the client goes on in "+l.name, func() bool { return len(l.events(enqueued)) >= want })
	}
}

// awaitShortJobs waits until the clients have enqueued new short jobs, and all short jobs so far have started.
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

// finishLongJobs waits until a balancer reports each long job as running, and then lets the jobs end. A job that the
// deploy has restarted counts as running too.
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

// cost is how much a deploy has disturbed the application. The pauses are the longest gaps between two enqueues, and
// between two starts of short jobs, in the SDK that fared worst. The counts are the jobs that started more than once.
type cost struct {
	enqueuePause, startPause      time.Duration
	longRestarted, shortRestarted int
}

// measure calls deploy while long jobs run, and returns the disturbance. It fails the test if an enqueue fails or a job
// is lost.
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
