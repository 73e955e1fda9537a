package addresses

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/connectivity"
)

// ending is the result of Options.Run.
type ending struct {
	member *member
	err    error
}

// group holds the state of one call of Serve.
type group struct {
	Name
	Options
	ended    chan ending
	running  int // calls of Run
	lookedUp time.Time
	failing  bool // the last lookup has failed

	// mu guards these against the sessions. Only the goroutine of Serve changes them.
	mu      sync.Mutex
	members []*member
	listed  []netip.AddrPort
}

// update looks up the name if that is due, and starts, moves and stops members. After the end of ctx
// it only moves them, so that they can deliver their results.
func (g *group) update(ctx context.Context) error {
	if !g.anyMissing() && (ctx.Err() != nil || g.running > 0 && time.Since(g.lookedUp) < Interval) {
		return nil
	}
	asking := ctx
	if ctx.Err() != nil {
		asking = context.WithoutCancel(ctx)
	}
	g.lookedUp = time.Now()
	found, err := g.lookUp(asking, g.Resolver)
	if err != nil && !g.failing && ctx.Err() == nil {
		g.Log.Warn("the balancers' name can't be looked up; trying again", "host", g.host, "error", err)
	}
	if g.failing = err != nil; g.failing {
		return nil
	}
	if err := g.list(found); err != nil {
		return err
	}
	g.probe(asking)
	g.startAndStop(ctx)
	return nil
}

func (g *group) anyMissing() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.ContainsFunc(g.members, g.missing)
}

// list gives each of the name's addresses a member.
func (g *group) list(found []netip.AddrPort) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.listed = found
	for _, address := range found {
		if !slices.ContainsFunc(g.members, func(m *member) bool { return m.address == address }) {
			m, err := g.dial(address)
			if err != nil {
				return err
			}
			g.members = append(g.members, m)
		}
	}
	return nil
}

// probe asks at each new address whether a missing balancer is there.
func (g *group) probe(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	missing := g.anyMissing()
	for _, m := range g.members {
		if m.stop != nil || !missing {
			m.silent = false
			continue
		}
		probes.Go(func() {
			m.conn.ResetConnectBackoff()
			id, err := identify(ctx, m.conn)
			g.mu.Lock()
			defer g.mu.Unlock()
			if err != nil && !m.silent {
				g.Log.Warn("no connection", "balancer", m.address, "error", err)
			}
			if m.silent = err != nil; !m.silent && g.lists(m) {
				g.handOver(m, id)
			}
		})
	}
}

func (g *group) startAndStop(ctx context.Context) {
	g.mu.Lock()
	defer g.mu.Unlock()
	// A pod has its address long before it has pulled its image and read its store.
	starting := slices.ContainsFunc(g.members, func(m *member) bool { return m.silent })
	for _, m := range slices.Clone(g.members) {
		switch {
		case m.dropped:
		case m.stop == nil && !g.lists(m):
			g.remove(m)
		case m.stop == nil:
			if !m.silent && ctx.Err() == nil {
				g.start(ctx, m)
			}
		case !g.gone(m) || starting || m.balancer == nil && m.conn.GetState() == connectivity.Ready:
			m.keepUntil = time.Time{}
		case m.balancer != nil && m.keepUntil.IsZero():
			m.keepUntil = time.Now().Add(patience)
		case time.Now().After(m.keepUntil):
			g.Log.Info("a balancer is gone", "balancer", m.address)
			m.dropped = true
			m.stop()
		}
	}
}

func (g *group) start(ctx context.Context, m *member) {
	ctx, m.stop = context.WithCancel(ctx)
	g.running++
	go func() { g.ended <- ending{m, g.Run(ctx, m.conn, func() string { return g.addressOf(m).String() })} }()
}

// end handles the return of a Run. It reports whether that ends Serve, and with which error.
func (g *group) end(e ending) (final bool, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	m := e.member
	m.stop()
	g.running--
	final = !m.dropped
	switch {
	case e.err == nil:
	case m.dropped || g.gone(m):
		g.Log.Warn("a balancer is gone, and has not got all its results", "balancer", m.address, "error", e.err)
		final = false
	default:
		err = fmt.Errorf("balancer %s: %w", m.address, e.err)
	}
	if m.dropped = true; final { // it stays a member, so that its address does not count as new
		_ = m.conn.Close()
	} else {
		g.remove(m)
	}
	return final, err
}

// remove forgets a member that has no Run. The caller holds g.mu.
func (g *group) remove(m *member) {
	g.members = slices.DeleteFunc(g.members, func(o *member) bool { return o == m })
	_ = m.conn.Close() // Run has reported any error
}
