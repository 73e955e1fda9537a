package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// round is one cell of the matrix with its tasks.
type round struct {
	*matrix
	cell
	holder, another *node
	tasks           []client.DurableTask
	want            []string // the results of the tasks
	calls           sync.WaitGroup
	// losses is how often a task may have been lost through no fault of the balancers.
	losses int
	probes *probes
	ended  []*testkit.Process // got SIGKILL or SIGTERM
}

// round tests a cell.
func (m *matrix) round(number int, c cell) {
	m.t.Helper()
	m.ready()
	m.leaveUpload()
	order := m.rng.Perm(len(m.nodes))
	if homed := []string{orderedFunction, limitedFunction}; number%3 < len(homed) { // the holder is a home, too
		i := slices.Index(order, m.keyed.home(homed[number%3]))
		order[0], order[i] = order[i], order[0]
	}
	r := &round{matrix: m, cell: c, holder: m.nodes[order[0]], another: m.nodes[order[1]]}
	defer r.calls.Wait()
	r.probes = m.startProbes()
	end := r.prepare(number)
	switch {
	case c.whom == holder && c.how != stop, c.whom == aWorker, c.whom == broker:
		r.losses++
	case c.whom == another && c.how != stop && m.linkKind != noLink: // it may run the tasks for the holder
		r.losses++
	}
	began := time.Now()
	r.strike()
	end()
	r.finish()
	r.measure(began)
}

// prepare enqueues tasks at the holder and returns when they are in the state that the
// cell names. The caller calls end when the disturbance is over.
func (r *round) prepare(number int) (end func()) {
	r.t.Helper()
	end = func() {}
	function, takes := sumFunction, 10*time.Millisecond
	switch r.when {
	case whileQueued:
		function, end = pausedFunction, r.pause()
	case whileRunning, duringAdoption:
		takes = 1500 * time.Millisecond
	case resultInFlight:
		takes = 300 * time.Millisecond
	}
	r.makeTasks(number, function, takes)
	switch r.when {
	case beforeCommit:
		r.holder.relay.Set(servers.Hang)
		r.calls.Go(func() { r.enqueue(r.holder) })
		r.moment(100 * time.Millisecond)
		return end
	case afterCommit:
		r.commit()
		return end
	}
	r.eventually("the tasks are enqueued", func() bool { return r.enqueue(r.holder) })
	switch r.when {
	case whileRunning:
		r.waitEvents(false)
	case resultInFlight:
		r.waitEvents(false)
		if r.whom == broker {
			for _, n := range r.nodes {
				n.link.Set(servers.Hang)
			}
		} else {
			r.holder.relay.Set(servers.Hang)
		}
		r.waitEvents(true)
	case duringAdoption:
		r.waitEvents(false)
		r.adoption()
	}
	return end
}

// commit enqueues the tasks, and returns once PostgreSQL has them and its answer is under way.
// It repeats the call, since the holder's store may still be down from the round before.
func (r *round) commit() {
	r.t.Helper()
	r.holder.relay.Delay(200 * time.Millisecond)
	defer r.holder.relay.Delay(0)
	var calling atomic.Bool
	r.eventually("the tasks are in the database", func() bool {
		if !calling.Swap(true) {
			r.calls.Go(func() { calling.Store(r.enqueue(r.holder)) })
		}
		const all = "(SELECT id FROM reparto.task UNION ALL SELECT id FROM reparto.outcome) t"
		return r.number("SELECT count(*) FROM "+all+" WHERE id = '"+r.tasks[0].ID+"'") == 1
	})
}

// makeTasks makes the tasks of this round, with IDs of their own.
func (r *round) makeTasks(number int, function string, takes time.Duration) {
	for i := range largeTask + 1 {
		w := work{X: number, Y: i, Behavior: sums, Takes: takes}
		if i == largeTask {
			w.Padding, w.Digits = strings.Repeat("x", matrixBlob), matrixBlob
		}
		payload, err := json.Marshal(w)
		if err != nil {
			r.t.Fatal(err)
		}
		task := client.DurableTask{ID: fmt.Sprintf("round%d-%d", number, i), Function: function, Payload: payload}
		r.load.model.sends(task.ID, task, w, time.Now())
		r.tasks, r.want = append(r.tasks, task), append(r.want, w.sum())
	}
}

// enqueue enqueues the tasks, perhaps again, and reports whether all are acknowledged.
func (r *round) enqueue(at *node) bool {
	ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Second)
	defer cancel()
	all := true
	for _, e := range r.enqueueAll(ctx, at.client) {
		if e.Err == nil {
			r.load.model.acknowledged(e.ID)
		}
		all = all && e.Err == nil
	}
	return all
}

// waitEvents waits until workers have started all tasks of the round, or have ended them.
func (r *round) waitEvents(ended bool) {
	r.t.Helper()
	r.eventually("the workers have the tasks", func() bool {
		events := readJournals(r.t, r.journals)
		for _, task := range r.tasks {
			if all := events[task.ID]; len(all) == 0 || ended && !all[len(all)-1].Ended {
				return false
			}
		}
		return true
	})
}

// pause pauses a function at all balancers until the returned function is called.
func (r *round) pause() (end func()) {
	r.t.Helper()
	call := func(what string, f func(*admin.Admin, context.Context, string) (bool, error)) {
		r.t.Helper()
		at := admin.New(r.nodes[r.rng.IntN(len(r.nodes))].client)
		r.eventually("a balancer accepts to "+what+" the function", func() bool {
			ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Second)
			defer cancel()
			_, err := f(at, ctx, pausedFunction)
			return err == nil
		})
	}
	call("pause", (*admin.Admin).Pause)
	for _, n := range r.nodes {
		r.eventually("the function is paused at "+n.id, func() bool {
			for f, err := range admin.New(n.client).Functions(r.t.Context()) {
				if err == nil && f.Name == pausedFunction {
					return f.Paused
				}
			}
			return false
		})
	}
	b := ban{function: pausedFunction, from: time.Now()}
	return func() {
		r.t.Helper()
		b.to = time.Now()
		r.load.model.forbid(b)
		call("resume", (*admin.Admin).Resume)
	}
}

// adoption kills the holder and returns when another balancer begins to adopt its tasks.
// That one is the new holder.
func (r *round) adoption() {
	r.t.Helper()
	const adopting = "adopting the tasks of another balancer"
	before := map[*node]int{}
	for _, n := range r.nodes {
		before[n] = n.process().Count(adopting)
		n.relay.Delay(10 * time.Millisecond) // so that the adoption takes longer
	}
	defer func() {
		for _, n := range r.nodes {
			n.relay.Delay(0)
		}
	}()
	first := r.holder
	first.rest.Store(int64(testkit.Patience)) // until strike changes it
	r.end(first.process(), kill)
	r.losses++
	r.eventually("another balancer adopts the tasks", func() bool {
		for _, n := range r.nodes {
			if n != first && n.process().Count(adopting) > before[n] {
				r.holder = n
				return true
			}
		}
		return false
	})
	for _, n := range r.nodes {
		if n != first && n != r.holder {
			r.another = n
		}
	}
}

// finish checks the outcomes of the round's tasks at each balancer, and how often they ran.
func (r *round) finish() {
	r.t.Helper()
	r.eventually("the tasks are enqueued", func() bool { return r.enqueue(r.nodes[r.rng.IntN(len(r.nodes))]) })
	ctx, cancel := context.WithTimeout(r.t.Context(), testkit.Patience)
	defer cancel()
	for _, n := range r.nodes {
		for i, task := range r.tasks {
			out, err := n.client.Wait(ctx, task.ID)
			if err != nil || string(out.Result) != r.want[i] {
				x, _ := n.client.Explain(r.t.Context(), task.ID)
				r.t.Errorf("%s: task %s at balancer %s: %q, %v, want %s; %+v", r.cell, task.ID, n.id, out.Result, err, r.want[i], x)
			}
		}
	}
	events := readJournals(r.t, r.journals)
	for i, task := range r.tasks {
		runs := 0
		for _, e := range events[task.ID] {
			if !e.Ended {
				runs++
			}
		}
		most := 1 + r.losses
		if i == largeTask { // its worker returns the task if no balancer accepts the upload of the result
			most++
		}
		if runs > most {
			info, _ := r.holder.client.Get(ctx, task.ID)
			r.t.Errorf("%s: task %s ran %d times, want at most %d\n%s", r.cell, task.ID, runs, most, timeline(&info, events[task.ID]))
		}
	}
}
