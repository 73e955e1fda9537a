package postgres

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/test/testkit"
)

// BenchmarkShapes measures what a task costs in a cluster, for each way in which tasks are used. With -v,
// it lists the statements.
func BenchmarkShapes(b *testing.B) {
	programs := &testkit.Binaries{Programs: []string{"balancer"}}
	defer programs.Remove()
	server := countingServer(b)
	execute(b, server.URL("postgres"), "ALTER SYSTEM SET fsync = on", "SELECT pg_reload_conf()") // it sets the size of groups
	for _, shape := range []struct {
		name         string
		nodes, tasks int // at most; in a round
		run          func(c *cluster, tasks int)
	}{
		{"busy", 1, 30720, func(c *cluster, n int) { awaitAll(b, c.clients[0], enqueueRandom(b, c.clients[0], 1024, n/1024, 100)) }},
		{"backlog", 1, 30000, (*cluster).runBacklog},
		{"bulk", 1, 30000, func(c *cluster, n int) { c.runBulk(smallTask, n, 0) }},
		{"keys", 1, 30000, func(c *cluster, n int) { c.runBulk(smallTask, n, 1000) }},
		{"runs", 1, 5000, func(c *cluster, n int) {
			c.runBulk(client.DurableTask{Function: "steps", Payload: []byte("123")}, n, 0)
		}},
		{"json", 1, 2000, func(c *cluster, n int) {
			c.runBulk(client.DurableTask{Function: "echo", Payload: orders(10_000)}, n, 0)
		}},
		{"steps", 1, 2400, func(c *cluster, n int) { c.runTogether("steps", n) }},
		{"plain", 3, 2400, func(c *cluster, n int) { c.runTogether("echo", n) }},
		{"home", 3, 2400, func(c *cluster, n int) { c.runTogether(homeFunction, n) }},
		{"inputs", 1, 4000, (*cluster).runFanOut},
		{"chain", 2, 300, (*cluster).runChain},
	} {
		for nodes := 1; nodes <= shape.nodes; nodes++ {
			b.Run(fmt.Sprintf("%s/balancers=%d", shape.name, nodes), func(b *testing.B) {
				c := startCluster(b, programs, server, nodes)
				if shape.name == "home" {
					c.claimHome()
				}
				measure := func() map[string]float64 {
					totals := measureCosts(b, c.url, server, c.balancers[0])
					for _, p := range c.balancers[1:] {
						totals["balancer-µs"] += float64(familyTime(strconv.Itoa(p.Cmd.Process.Pid)).Microseconds())
					}
					totals["busiest-µs"] = float64(c.busiestSession().Microseconds())
					return totals
				}
				before, tasks := measure(), 0
				c.resetCounts()
				for ; b.Loop(); tasks += shape.tasks {
					shape.run(c, shape.tasks)
				}
				each, list := c.costOfEach(tasks, 0)
				if testing.Verbose() {
					b.Log(list)
				}
				for unit, total := range measure() {
					b.ReportMetric((total-before[unit])/float64(tasks), unit)
				}
				b.ReportMetric(each.statements, "statements")
				b.ReportMetric(0, "ns/op")
			})
		}
	}
}

// busiestSession returns the most processor time that one session of the database has used.
func (c *cluster) busiestSession() (most time.Duration) {
	pids, err := selectStrings(c.t.Context(), c.observer,
		"SELECT pid::text FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()")
	c.must(err)
	for _, pid := range pids {
		most = max(most, familyTime(pid))
	}
	return most
}

// orders returns lines of JSON of about that size.
func orders(bytes int) (text []byte) {
	for rng := rand.New(rand.NewPCG(1, 2)); len(text) < bytes; {
		text = fmt.Appendf(text, `{"id":"%x","customer":"customer-%d","status":"shipped","cents":%d}`+"\n",
			rng.Uint32(), rng.IntN(1000), rng.IntN(100_000))
	}
	return text
}

// runBulk enqueues copies of a task in one call while the worker runs them. With keys, they get these in turn.
func (c *cluster) runBulk(t client.DurableTask, tasks, keys int) {
	all := slices.Repeat([]client.DurableTask{t}, tasks)
	for i := 0; keys > 0 && i < tasks; i++ {
		all[i].Key = strconv.Itoa(i % keys)
	}
	for _, e := range c.clients[0].EnqueueAll(c.t.Context(), all) {
		c.must(e.Err)
	}
	c.awaitOutcomes()
}

// runTogether has 24 callers, spread over the balancers. Each waits for an outcome before its next task.
func (c *cluster) runTogether(function string, tasks int) {
	const callers = 24
	var running sync.WaitGroup
	for i := range callers {
		running.Go(func() {
			for range tasks / callers {
				if _, err := c.clients[i%len(c.clients)].Run(c.t.Context(), client.DurableTask{Function: function, Payload: smallTask.Payload}); err != nil {
					c.t.Error(err)
					return
				}
			}
		})
	}
	running.Wait()
}

// runFanOut runs tasks that all have the result of one task as their input.
func (c *cluster) runFanOut(tasks int) {
	first, all := c.enqueue(0, smallTask), make([]client.DurableTask, tasks)
	for i := range all {
		all[i] = client.DurableTask{Function: "echo", After: client.After{IDs: []string{first}}}
	}
	for _, e := range c.clients[0].EnqueueAll(c.t.Context(), all) {
		c.must(e.Err)
	}
	c.awaitOutcomes()
}

// runBacklog enqueues all tasks before the first may start.
func (c *cluster) runBacklog(tasks int) {
	_, err := admin.New(c.clients[0]).Pause(c.t.Context(), smallTask.Function)
	c.must(err)
	for _, e := range c.clients[0].EnqueueAll(c.t.Context(), slices.Repeat([]client.DurableTask{smallTask}, tasks)) {
		c.must(e.Err)
	}
	_, err = admin.New(c.clients[0]).Resume(c.t.Context(), smallTask.Function)
	c.must(err)
	c.awaitOutcomes()
}
