package e2e

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"reparto/internal/test/testkit"
)

// faults are the kinds of faults, as the rows of the table in docs/benchmarks.md.
var faults = []struct{ how, whom, text string }{
	{kill, holder, "a balancer is killed"},
	{stop, holder, "a balancer gets SIGTERM"},
	{suspend, holder, "a balancer hangs"},
	{cut, holder, "a balancer is cut off from PostgreSQL for " + seconds(beyondLease)},
	{kill, aWorker, "a worker is killed"},
	{stop, aWorker, "a worker gets SIGTERM"},
	{suspend, aWorker, "a worker hangs for " + seconds(beyondLease)},
	{kill, database, "PostgreSQL crashes, and starts again"},
	{stop, database, "PostgreSQL restarts"},
	{suspend, database, "PostgreSQL hangs for " + seconds(beyondLease)},
	{cut, database, "PostgreSQL is unreachable for " + seconds(beyondLease)},
	{kill, broker, "RabbitMQ crashes, and starts again"},
	{stop, broker, "RabbitMQ restarts"},
	{suspend, broker, "RabbitMQ hangs for " + seconds(beyondGrace)},
	{cut, broker, "RabbitMQ is unreachable for " + seconds(beyondGrace)},
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }

// outage is what clients and supervisors noticed of a fault.
type outage struct {
	submit, enqueue time.Duration // the longest time in which a client had no success
	exits           []string      // of processes that the test did not end
}

// availability holds the worst outage of each kind of fault. Its methods may be called
// concurrently.
type availability struct {
	mu    sync.Mutex
	worst map[[2]string]outage // by how and whom
}

func (a *availability) add(c cell, o outage) {
	if c.when == duringAdoption { // two faults at once
		return
	}
	if c.whom == another {
		c.whom = holder
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.worst == nil {
		a.worst = map[[2]string]outage{}
	}
	old := a.worst[[2]string{c.how, c.whom}]
	a.worst[[2]string{c.how, c.whom}] = outage{
		submit: max(old.submit, o.submit), enqueue: max(old.enqueue, o.enqueue),
		exits: slices.Compact(slices.Sorted(slices.Values(append(old.exits, o.exits...)))),
	}
}

// table returns the faults that were tested, as Markdown.
func (a *availability) table() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	text := "| fault | no `Submit` succeeded for | no `Enqueue` succeeded for | exited by itself |\n|---|---|---|---|\n"
	for _, f := range faults {
		if o, ok := a.worst[[2]string{f.how, f.whom}]; ok {
			text += fmt.Sprintf("| %s | %s | %s | %s |\n", f.text, seconds(o.submit), seconds(o.enqueue), cmp.Or(strings.Join(o.exits, ", "), "nothing"))
		}
	}
	return text
}

// measure waits until the round's fault is over for all processes and clients, and records
// the outage since the fault began.
func (r *round) measure(began time.Time) {
	r.t.Helper()
	for _, p := range r.ended {
		testkit.Receive(r.t, "the process that got the signal ends", p.Done)
	}
	r.ready()
	r.probes.awaitSuccess()
	r.probes.stop()
	o := outage{longestGap(r.probes.submits, began), longestGap(r.probes.enqueues, began), r.exits(r.ended)}
	if len(r.probes.submits) > 0 {
		r.t.Logf("%s: no Submit for %s, no Enqueue for %s, exits: %q", r.cell, seconds(o.submit), seconds(o.enqueue), o.exits)
		r.availability.add(r.cell, o)
	}
}

// exits describes the processes that have exited since the last call, except those that the
// test has ended. The exit of a worker fails the test.
func (m *matrix) exits(ended []*testkit.Process) (exits []string) {
	m.t.Helper()
	for s, p := range m.processes {
		select {
		case <-p.Done:
		default:
			continue
		}
		m.eventually(s.id+" was started again", func() bool { return s.process() != p })
		m.processes[s] = s.process()
		switch code := p.Cmd.ProcessState.ExitCode(); {
		case slices.Contains(ended, p):
		case slices.Contains(m.workers, s):
			m.t.Errorf("worker %s has exited with code %d", s.id, code)
			exits = append(exits, fmt.Sprint("a worker, with code ", code))
		default:
			exits = append(exits, fmt.Sprint("a balancer, with code ", code))
		}
	}
	return exits
}

func TestAvailability_SeveralRounds_TableHasTheWorst(t *testing.T) {
	at := func(seconds ...int) (times []time.Time) {
		for _, s := range seconds {
			times = append(times, time.Unix(int64(s), 0))
		}
		return times
	}
	// What happened before the fault at second 10 does not count.
	gap := longestGap([]*probe{{successes: at(1, 12, 13)}, {successes: at(9, 11, 15, 16)}}, at(10)[0])
	var a availability
	a.add(cell{suspend, holder, whileQueued}, outage{gap, time.Second, []string{"a balancer"}})
	a.add(cell{suspend, another, whileRunning}, outage{time.Second, 2 * time.Second, []string{"a balancer"}})
	a.add(cell{suspend, holder, duringAdoption}, outage{time.Hour, time.Hour, nil})
	if want := "---|\n| a balancer hangs | 4.0 s | 2.0 s | a balancer |\n"; !strings.HasSuffix(a.table(), want) {
		t.Errorf("the table is\n%s\nwant it to end with\n%s", a.table(), want)
	}
}
