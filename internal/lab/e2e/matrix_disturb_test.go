package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

const (
	matrixLease = 6 * time.Second
	// beyondLease is enough for the slower of two other balancers to adopt the tasks.
	beyondLease = matrixLease + 2500*time.Millisecond
	// A supervisor waits before it starts a balancer again: restShort for the balancer to
	// take its tasks back, restLong for others to adopt them.
	restShort = 100 * time.Millisecond
	restLong  = 5 * time.Second
	// linkGrace is how long tasks stay with another balancer without RabbitMQ.
	linkGrace   = 3 * time.Second
	beyondGrace = linkGrace + time.Second
)

// matrix is several balancers on one PostgreSQL, with their workers and clients. They may
// also exchange tasks through RabbitMQ or PostgreSQL.
type matrix struct {
	t        *testing.T
	rng      *rand.Rand
	linkKind linkKind
	postgres *servers.Postgres
	rabbitMQ *servers.RabbitMQ // nil: none
	url      string            // of the database
	nodes    []*node
	workers  []*supervised
	journals string // directory of the workers' journals
	blobs    string // location of the blob store that the balancers share
	left     int    // uploads that no task followed
	load     *clientLoad
	keyed    *keyedLoad
	graphs   *graphLoad

	processes    map[*supervised]*testkit.Process // as of the last call of exits
	availability *availability
}

// linkKind is how the balancers of a matrix exchange tasks.
type linkKind int

const (
	noLink linkKind = iota
	brokerLink
	storeLink
)

// node is a balancer that a supervisor restarts.
type node struct {
	*supervised
	address string
	proxied string // its address at the proxy; empty without HAProxy
	client  *client.Client
	relay   *servers.Relay // to PostgreSQL
	link    *servers.Relay // to RabbitMQ; nil without
	rest    atomic.Int64   // time.Duration between its end and the next start
	// mayBeFenced is set when the balancer was suspended or cut off.
	mayBeFenced atomic.Bool
}

func startMatrix(t *testing.T, rng *rand.Rand, link linkKind, blobs string, keys int) *matrix {
	m := &matrix{t: t, rng: rng, linkKind: link, postgres: servers.NewPostgres(t), journals: t.TempDir(), blobs: blobs}
	m.url = m.postgres.Database(t)
	linked := link != noLink
	if link == brokerLink {
		m.rabbitMQ = servers.NewRabbitMQ(t)
	}
	var addresses []string
	for _, name := range []string{"a", "b", "c"} {
		n := m.startNode(name)
		m.nodes, addresses = append(m.nodes, n), append(addresses, n.address)
	}
	if linked { // c has no workers, and only b runs commands: the others must hand tasks over
		m.workers = startWorkers(t, m.journals, addresses[0], addresses[0], addresses[1], addresses[1])
	} else {
		m.workers = startWorkers(t, m.journals, strings.Join(addresses, ","))
	}
	m.processes = map[*supervised]*testkit.Process{}
	for _, s := range m.workers {
		m.processes[s] = s.process()
	}
	for _, n := range m.nodes {
		m.processes[n.supervised] = n.process()
	}
	m.startProxy()
	m.load = &clientLoad{
		t: t, addresses: addresses, model: newModel(m.journals), pace: 500 * time.Millisecond, limit: 5 * time.Second, outages: true,
		behaviors: behaviors[:5], // without those that kill workers
	}
	m.load.start(rng.Uint64())
	stepsAt := addresses[:2] // the third must hand its tasks over
	if !linked {
		stepsAt, addresses = addresses, []string{strings.Join(addresses, ",")}
	}
	m.keyed = m.startKeyedLoad(keys, addresses...)
	m.graphs = m.startGraphLoad(stepsAt...)
	return m
}

func (m *matrix) startNode(name string) *node {
	t := m.t
	n := &node{address: testkit.FreePort(t), relay: servers.NewRelay(t, "127.0.0.1:"+m.postgres.Port)}
	n.rest.Store(int64(restShort))
	u, err := url.Parse(m.url)
	if err != nil {
		t.Fatal(err)
	}
	u.Host = n.relay.Address
	more := m.blobFlags()
	if m.rabbitMQ != nil {
		n.link = servers.NewRelay(t, "127.0.0.1:"+m.rabbitMQ.Port)
		more = append(more, "--link", "amqp://guest:guest@"+n.link.Address, "--link-grace", linkGrace.String())
	}
	if m.linkKind == storeLink {
		more = append(more, "--link", "store", "--link-grace", linkGrace.String())
	}
	var last *testkit.Process
	n.supervised = supervise(t, name, func(generation int) *testkit.Process {
		if generation > 0 {
			n.checkExit(t, last)
			for ended := time.Now(); time.Since(ended) < time.Duration(n.rest.Load()) && t.Context().Err() == nil; {
				time.Sleep(10 * time.Millisecond)
			}
		}
		last = start(t, "balancer", append(more, "--grpc", n.address, "--store", u.String(), "--node", name, "--lease", matrixLease.String(),
			"--legacy-clients", "", "--legacy-workers", "", "--heartbeat", "1s", "--claim-window", "2s", "--drain-timeout", "3s",
			"--backoff", "10ms", "--max-backoff", "100ms", "--expiry-grace", "0s")...)
		return last
	})
	n.client = dialClient(t, n.address)
	t.Cleanup(func() { n.client.Close() })
	return n
}

// checkExit fails the test if a balancer has ended for no reason.
func (n *node) checkExit(t *testing.T, p *testkit.Process) {
	switch code := p.Cmd.ProcessState.ExitCode(); {
	case code == cli.OK || code == -1: // by a signal of this test
	case (code == cli.Failed || code == cli.NoConnection) && p.Count("drain: |the store can't be opened") > 0:
	case code == cli.Fenced && n.mayBeFenced.Swap(false):
	default:
		t.Errorf("balancer %s has ended with exit code %d", n.id, code)
	}
}

func (m *matrix) eventually(what string, holds func() bool) {
	m.t.Helper()
	testkit.Eventually(m.t, what, holds)
}

// moment waits for a random time up to most.
func (m *matrix) moment(most time.Duration) { time.Sleep(randomTime(m.rng, most)) }

// ready waits until all balancers hold a journal and answer.
func (m *matrix) ready() {
	m.t.Helper()
	for _, n := range m.nodes {
		m.eventually("balancer "+n.id+" and the others are ready", func() bool {
			ctx, cancel := context.WithTimeout(m.t.Context(), 5*time.Second)
			defer cancel()
			nodes, err := admin.New(n.client).Nodes(ctx)
			live := 0
			for _, other := range nodes {
				if other.Connected {
					live++
				}
			}
			return err == nil && live == len(m.nodes) && len(nodes) == live
		})
	}
}

// number runs a query directly at PostgreSQL and returns its only value.
func (m *matrix) number(sql string) (n int) {
	m.t.Helper()
	conn, err := pgx.Connect(m.t.Context(), m.url)
	if err != nil {
		m.t.Fatal(err)
	}
	defer conn.Close(m.t.Context())
	if err := conn.QueryRow(m.t.Context(), sql).Scan(&n); err != nil {
		m.t.Fatalf("%s: %v", sql, err)
	}
	return n
}

// strike disturbs the target that the cell names, and returns when that is over.
func (r *round) strike() {
	r.t.Helper()
	rest := []time.Duration{restShort, restLong}[r.rng.IntN(2)]
	for _, n := range r.nodes {
		n.rest.Store(int64(rest))
	}
	defer func() {
		for _, n := range r.nodes {
			n.relay.Set(servers.None)
			if n.link != nil {
				n.link.Set(servers.None)
			}
		}
	}()
	switch r.whom {
	case holder:
		r.strikeNode(r.holder)
	case another:
		r.strikeNode(r.another)
	case aWorker:
		p, keyed := r.worker(), r.keyed.workers[r.rng.IntN(len(r.keyed.workers))].process()
		if r.how == suspend {
			p.Signal(testkit.SIGSTOP)
			keyed.Signal(testkit.SIGSTOP)
			r.holder.relay.Set(servers.None)
			time.Sleep(beyondLease)
			p.Signal(testkit.SIGCONT)
			keyed.Signal(testkit.SIGCONT)
			return
		}
		r.end(p, r.how)
		r.end(keyed, r.how)
	case database:
		r.strikePostgres()
	case broker:
		r.strikeRabbitMQ()
	}
}

// end kills or stops a process.
func (r *round) end(p *testkit.Process, how string) {
	r.ended = append(r.ended, p)
	p.Signal(map[string]syscall.Signal{kill: syscall.SIGKILL, stop: syscall.SIGTERM}[how])
}

func (r *round) strikeNode(n *node) {
	p := n.process()
	n.mayBeFenced.Store(r.how == suspend || r.how == cut)
	switch r.how {
	case kill, stop:
		r.end(p, r.how)
	case suspend:
		p.Signal(testkit.SIGSTOP)
		r.holder.relay.Set(servers.None) // data in transit arrives
		time.Sleep(beyondLease)
		r.probes.awaitSuccess() // the end of the fault must not be what helps them
		p.Signal(testkit.SIGCONT)
	case cut:
		// Either the connections break, or nothing arrives any more.
		if r.holder != n {
			r.holder.relay.Set(servers.None)
		}
		n.relay.Set([]servers.Fault{servers.Cut, servers.Hang}[r.rng.IntN(2)])
		time.Sleep(beyondLease)
	}
}

// strikePostgres does to PostgreSQL what the cell names. All relays hang instead of the
// server's processes, which is the same for the balancers.
func (r *round) strikePostgres() {
	switch r.how {
	case kill:
		r.postgres.Kill(r.t)
		r.moment(time.Second)
		r.postgres.Start(r.t)
	case stop:
		r.postgres.Stop(r.t)
		r.moment(time.Second)
		r.postgres.Start(r.t)
	case suspend, cut:
		for _, n := range r.nodes {
			n.relay.Set(map[string]servers.Fault{suspend: servers.Hang, cut: servers.Cut}[r.how])
		}
		time.Sleep(beyondLease)
	}
}

// strikeRabbitMQ does to RabbitMQ what the cell names. A network may fail for one balancer
// only.
func (r *round) strikeRabbitMQ() {
	switch r.how {
	case kill:
		r.rabbitMQ.Kill(r.t)
		r.rabbitMQ.Start(r.t)
	case stop:
		r.rabbitMQ.Stop(r.t)
		r.rabbitMQ.Start(r.t)
	case suspend, cut:
		struck := r.nodes
		if r.rng.IntN(2) == 0 {
			struck = []*node{r.holder}
		}
		for _, n := range struck {
			n.link.Set(map[string]servers.Fault{suspend: servers.Hang, cut: servers.Cut}[r.how])
		}
		time.Sleep(beyondGrace)
	}
}

// worker returns the worker that has started the last task of the round.
func (r *round) worker() *testkit.Process {
	events := readJournals(r.t, r.journals)[r.tasks[len(r.tasks)-1].ID]
	for _, w := range r.workers {
		if w.id == events[len(events)-1].WorkerID {
			return w.process()
		}
	}
	r.t.Fatalf("no worker has the tasks: %v", events)
	return nil
}

// check checks all promises at each balancer, and that nothing is left in the database.
func (m *matrix) check() {
	m.t.Helper()
	began := time.Now()
	m.load.stop()
	m.ready()
	m.graphs.check()
	m.keyed.check()
	for _, n := range m.nodes {
		m.load.model.check(m.t, n.address)
	}
	const sessions = `SELECT l.classid::bigint << 32 | l.objid::bigint FROM pg_locks l
WHERE l.locktype = 'advisory' AND l.objsubid = 1 AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())`
	for _, c := range []struct {
		what, sql string
		want      int
	}{
		{"all messages between balancers are handled", "SELECT count(*) FROM reparto.mail", 0},
		{"no unfinished tasks are left", "SELECT count(*) FROM reparto.task", 0},
		{"only live balancers have session locks", "SELECT count(*) FROM (" + sessions + ") l", len(m.nodes)},
		{"live balancers hold all journals", "SELECT count(*) FROM reparto.journal WHERE holder IS NULL OR holder NOT IN (" + sessions + ")", 0},
	} {
		got := 0
		m.eventually(fmt.Sprintf("%s (%s: %d)", c.what, c.sql, c.want), func() bool { got = m.number(c.sql); return got == c.want })
	}
	m.checkBlobs()
	m.exits(nil)
	m.t.Logf("%d tasks sent, %d acknowledged, %d journals; checked in %v", len(m.load.model.tasks), m.load.model.acked,
		m.number("SELECT count(*) FROM reparto.journal"), time.Since(began))
}
