package console

import (
	"context"
	"net"
	"strings"
	"sync"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/problem"
)

// listIntervals is for how many updates open pages keep a list of problems, since the balancer reads its store for one.
const listIntervals = 5

// listLimit exceeds the time for which a balancer reads its store, or waits for the others.
const listLimit = 20 * time.Second

// problemList is the balancer's list of problems. Pages share it, so it must not be modified.
type problemList struct {
	*pb.ListProblemsResponse // nil if err is set

	err error
	at  time.Time // by the balancer's clock
}

// problemCache lets pages share a list. Its zero value is ready for use, and it may be used concurrently.
type problemCache struct {
	mu    sync.Mutex
	began time.Time
	last  func() *problemList
}

// get returns the list that was asked for last. If that is older than maxAge, it calls ask first.
func (c *problemCache) get(maxAge time.Duration, ask func() *problemList) *problemList {
	c.mu.Lock()
	if c.last == nil || time.Since(c.began) >= maxAge {
		c.began, c.last = time.Now(), sync.OnceValue(ask)
	}
	last := c.last
	c.mu.Unlock()
	return last()
}

// listProblems returns a new list for a page that is loaded, and a recent one for an update. The page must have made a
// call that needs the right to observe, since another user may have asked for the list.
func (p *page) listProblems() *problemList {
	cache, maxAge, cluster := &p.c.problems.own, time.Duration(0), p.wholeCluster()
	if cluster {
		cache = &p.c.problems.cluster
	}
	if p.update {
		maxAge = listIntervals * p.c.o.Interval
	}
	return cache.get(maxAge, func() *problemList {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(p.r.Context()), listLimit) // other viewers use it too
		defer cancel()
		resp, err := p.api.admin.ListProblems(ctx, &pb.ListProblemsRequest{Cluster: cluster})
		return &problemList{resp, err, p.info.GetTime().AsTime()}
	})
}

// storedFailures counts the failed tasks of one function that the store has from the last hour.
type storedFailures struct{ tasks, children int64 }

// failures returns them by function.
func (l *problemList) failures() map[string]storedFailures {
	all := map[string]storedFailures{}
	for _, found := range l.GetProblems() {
		if found.GetKind() == string(problem.TasksFailed) {
			all[found.GetFunction()] = storedFailures{detail(found, "failed").GetNumber(), detail(found, "children").GetNumber()}
		}
	}
	return all
}

// hasAllFailures reports whether failures lacks none.
func (l *problemList) hasAllFailures() bool {
	for _, u := range l.GetUnchecked() {
		if u.GetArea() == string(problem.TasksArea) {
			return false
		}
	}
	return l.err == nil
}

// commandFlags returns the flags with which the user's commands reach the balancer.
func (p *page) commandFlags() []string {
	if p.c.o.CommandFlags == nil {
		return nil
	}
	host, _, err := net.SplitHostPort(p.r.Host)
	if err != nil { // it has no port
		host = strings.Trim(p.r.Host, "[]")
	}
	return p.c.o.CommandFlags(host)
}
