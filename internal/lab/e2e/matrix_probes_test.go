package e2e

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"reparto/client"
	"reparto/client/admin"
)

const (
	probePace  = 250 * time.Millisecond // between the starts of two calls of a probe
	probeLimit = 5 * time.Second        // for a call
)

// probes are the clients that measure availability during a round: for each balancer, one
// that submits and one that enqueues.
type probes struct {
	*matrix
	submits, enqueues []*probe
	cancel            context.CancelFunc
	running           sync.WaitGroup
}

// probe starts calls at a steady pace, without waiting for earlier ones.
type probe struct {
	mu        sync.Mutex
	successes []time.Time // in order
	newest    time.Time   // the latest start of a call that has succeeded
}

// startProbes returns once each probe has had a success. Without a proxy there are none.
func (m *matrix) startProbes() *probes {
	m.t.Helper()
	ctx, cancel := context.WithCancel(m.t.Context())
	ps := &probes{matrix: m, cancel: cancel}
	m.t.Cleanup(ps.stop)
	w := work{X: 1, Y: 2, Behavior: sums}
	payload, err := json.Marshal(w)
	if err != nil {
		m.t.Fatal(err)
	}
	submit := func(ctx context.Context, c *client.Client) bool {
		out, err := c.Submit(ctx, client.Task{Function: sumFunction, Payload: payload, Idempotent: true, Metadata: map[string]string{"volatile": "yes"}})
		return err == nil && string(out.Result) == w.sum()
	}
	enqueue := func(ctx context.Context, c *client.Client) bool {
		return len(m.load.enqueue(ctx, c, []client.DurableTask{{Function: sumFunction, Payload: payload}})) == 1
	}
	for _, n := range m.nodes {
		if n.proxied != "" {
			ps.submits, ps.enqueues = append(ps.submits, ps.start(ctx, n, submit)), append(ps.enqueues, ps.start(ctx, n, enqueue))
		}
	}
	ps.awaitSuccess()
	return ps
}

func (ps *probes) start(ctx context.Context, n *node, call func(context.Context, *client.Client) bool) *probe {
	ps.t.Helper()
	c, p := dialClient(ps.t, n.proxied), &probe{}
	ps.running.Go(func() { <-ctx.Done(); c.Close() })
	ps.eventually("the proxy prefers balancer "+n.id, func() bool {
		limited, cancel := context.WithTimeout(ctx, probeLimit)
		defer cancel()
		nodes, _ := admin.New(c).Nodes(limited) // none after an error
		return slices.ContainsFunc(nodes, func(at admin.Node) bool { return at.Self && at.Name == n.id })
	})
	ps.running.Go(func() {
		pace := time.NewTicker(probePace)
		defer pace.Stop()
		for ; ctx.Err() == nil; <-pace.C {
			ps.running.Go(func() {
				limited, cancel := context.WithTimeout(ctx, probeLimit)
				defer cancel()
				if began := time.Now(); call(limited, c) {
					p.succeeded(began)
				}
			})
		}
	})
	return p
}

// awaitSuccess waits until each probe has had a success with a call that starts from now on.
func (ps *probes) awaitSuccess() {
	ps.t.Helper()
	now := time.Now()
	for what, all := range map[string][]*probe{"submits": ps.submits, "enqueues": ps.enqueues} {
		for i, p := range all {
			ps.eventually("the client that prefers balancer "+ps.nodes[i].id+" "+what+" a task", func() bool {
				p.mu.Lock()
				defer p.mu.Unlock()
				return p.newest.After(now)
			})
		}
	}
}

func (ps *probes) stop() {
	ps.cancel()
	ps.running.Wait()
}

func (p *probe) succeeded(began time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.successes = append(p.successes, time.Now())
	if began.After(p.newest) {
		p.newest = began
	}
}

// longestGap returns the longest time since from in which one of the probes had no success.
// The probes must have stopped.
func longestGap(all []*probe, from time.Time) (longest time.Duration) {
	for _, p := range all {
		last := from
		for _, at := range p.successes {
			if at.After(last) {
				longest, last = max(longest, at.Sub(last)), at
			}
		}
	}
	return longest
}
