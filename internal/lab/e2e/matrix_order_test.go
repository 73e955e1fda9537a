package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

// The functions with a home, which workers of their own offer.
const (
	orderedFunction = "home.ordered" // has strict order
	limitedFunction = "home.limited" // has the limits below for the whole cluster

	mostRunning, mostRunningPerKey = 3, 1
)

// keyedLoad enqueues tasks of these functions through the proxy. Its handlers' journals show
// whether order and limits held.
type keyedLoad struct {
	*matrix
	keys     int
	journals string
	workers  []*supervised
	stop     context.CancelFunc
	running  sync.WaitGroup

	mu    sync.Mutex
	lines map[string][]string // the acknowledged IDs of each function and key, in order
	runs  map[string]int      // how many attempts each task needs
}

// startKeyedLoad starts workers for the balancers at the addresses, and a client for each balancer.
func (m *matrix) startKeyedLoad(keys int, addresses ...string) *keyedLoad {
	t := m.t
	l := &keyedLoad{matrix: m, keys: keys, journals: t.TempDir(), lines: map[string][]string{}, runs: map[string]int{}}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for i := range 2 {
		id := fmt.Sprint("home", i)
		l.workers = append(l.workers, supervise(t, id, func(generation int) *testkit.Process {
			return start(t, self, runHomeWorker, addresses[i%len(addresses)], id, filepath.Join(l.journals, fmt.Sprint(id, ".", generation)))
		}))
	}
	m.ready()
	for function, limits := range map[string]admin.FunctionLimits{
		orderedFunction: {KeyOrder: admin.StrictOrder},
		limitedFunction: {Scope: admin.ScopeCluster, MaxRunning: mostRunning, KeyMaxRunning: mostRunningPerKey},
	} {
		if err := admin.New(m.nodes[m.rng.IntN(len(m.nodes))].client).SetFunctionLimits(t.Context(), function, limits); err != nil {
			t.Fatal(err)
		}
	}
	var clients []*client.Client
	for _, n := range m.nodes {
		c := dialClient(t, cmp.Or(n.proxied, n.address))
		t.Cleanup(func() { _ = c.Close() })
		clients = append(clients, c)
	}
	var ctx context.Context
	ctx, l.stop = context.WithCancel(t.Context())
	t.Cleanup(l.running.Wait)
	for _, function := range []string{orderedFunction, limitedFunction} {
		rng := rand.New(rand.NewPCG(m.rng.Uint64(), 0))
		l.running.Go(func() { l.produce(ctx, rng, clients, function) })
	}
	return l
}

// produce sends requests until ctx ends, each to any balancer. A request has two tasks for each of
// its keys, and shares half of its keys with the one before. The first ones use all keys in turn.
func (l *keyedLoad) produce(ctx context.Context, rng *rand.Rand, clients []*client.Client, function string) {
	for request, first := 0, 0; ctx.Err() == nil; request++ {
		keys, takes := 4, 10*time.Millisecond
		if function == orderedFunction && first < l.keys {
			keys, takes = 100, 0
		}
		var tasks []client.DurableTask
		for i := range 2 * keys {
			w := work{Behavior: sums, Takes: takes}
			if rng.IntN(5) == 0 {
				w.Behavior = asksTwice
			}
			payload, _ := json.Marshal(w) // never fails
			tasks = append(tasks, client.DurableTask{
				ID: fmt.Sprintf("%s-%d-%d", function, request, i), Function: function, Key: fmt.Sprint((first + i%keys) % l.keys), Payload: payload, MaxAttempts: 5,
			})
		}
		first += keys / 2
		for !l.send(clients[rng.IntN(len(clients))], tasks) && l.t.Context().Err() == nil {
			time.Sleep(50 * time.Millisecond)
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// send enqueues tasks, perhaps again, and reports whether all are acknowledged.
func (l *keyedLoad) send(to *client.Client, tasks []client.DurableTask) bool {
	ctx, cancel := context.WithTimeout(l.t.Context(), probeLimit)
	defer cancel()
	if slices.ContainsFunc(to.EnqueueAll(ctx, tasks), func(e client.Enqueued) bool { return e.Err != nil }) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, sent := range tasks {
		line := sent.Function + " " + sent.Key
		l.lines[line], l.runs[sent.ID] = append(l.lines[line], sent.ID), 1
		if strings.Contains(string(sent.Payload), string(asksTwice)) {
			l.runs[sent.ID] = 3
		}
	}
	return true
}

// home returns the index of the balancer that is the home of a function.
func (l *keyedLoad) home(function string) int {
	return l.number(fmt.Sprintf(`SELECT ascii(j.holder_name) - ascii('a') FROM reparto.journal j JOIN reparto.setting s ON s.body = j.id::text::bytea
WHERE s.kind = %d AND s.name = '%s'`, task.Home, function))
}

// check waits for all tasks, judges the journals, and then deletes the tasks.
func (l *keyedLoad) check() {
	l.t.Helper()
	l.stop()
	l.running.Wait()
	const ours = " WHERE function LIKE 'home.%'"
	for left, before := 1, 0; left > 0; before = left { // a backlog may take long, but must shrink
		l.eventually("tasks with a home finish", func() bool {
			left = l.number("SELECT count(*) FROM reparto.task" + ours)
			return left != before || left == 0
		})
	}
	events := readJournals(l.t, l.journals)
	ordered := map[string][]string{}
	limited := map[string][]handling{}
	for line, ids := range l.lines {
		if strings.HasPrefix(line, orderedFunction) {
			ordered[line] = ids
			continue
		}
		for _, id := range ids {
			limited[line] = append(limited[line], undisturbed(events[id], l.runs[id])...)
		}
	}
	for _, fault := range inversions(ordered, events) {
		l.t.Error(fault)
	}
	var all []handling
	for line, spans := range limited {
		if n, at := mostAtOnce(spans); n > mostRunningPerKey {
			l.t.Errorf("%s: %d attempts ran at %v, want at most %d", line, n, at, mostRunningPerKey)
		}
		all = append(all, spans...)
	}
	if n, at := mostAtOnce(all); n != mostRunning { // with fewer, the load would prove nothing
		l.t.Errorf("%s: at most %d attempts ran at a time, at %v; want %d", limitedFunction, n, at, mostRunning)
	}
	l.t.Logf("%d tasks with a home; %d keys in order; %d attempts judged against the limits", len(l.runs), len(ordered), len(all))
	l.number("WITH gone AS (DELETE FROM reparto.outcome" + ours + " RETURNING 1) SELECT count(*) FROM gone") // the other load checks listings
}

// inversions describes each task of the lines that never succeeded, or began before the task
// ahead of it had succeeded.
func inversions(lines map[string][]string, events map[string][]event) (faults []string) {
	for line, ids := range lines {
		var released time.Time
		for _, id := range ids {
			all := slices.SortedFunc(slices.Values(events[id]), func(a, b event) int { return a.At.Compare(b.At) })
			success := slices.IndexFunc(all, func(e event) bool { return e.Ended && e.Error == "" })
			if success < 0 {
				faults = append(faults, fmt.Sprintf("%s: task %s has not succeeded: %+v", line, id, all))
				break
			}
			if all[0].At.Before(released) {
				faults = append(faults, fmt.Sprintf("%s: task %s began %v before the one ahead of it succeeded", line, id, released.Sub(all[0].At)))
			}
			released = all[success].At
		}
	}
	return faults
}

// handling is the time of an attempt at its handler.
type handling struct{ from, to time.Time }

// undisturbed returns the attempts of a task, unless the balancers may have given one of them up:
// a worker that was cut off can continue beside the limits. That shows in a further attempt, or in
// one that took longer than the balancers wait for a worker.
func undisturbed(events []event, needed int) (spans []handling) {
	if len(events) != 2*needed {
		return nil
	}
	events = slices.SortedFunc(slices.Values(events), func(a, b event) int { return a.At.Compare(b.At) })
	for pair := range slices.Chunk(events, 2) {
		if pair[0].Ended || !pair[1].Ended || pair[1].At.Sub(pair[0].At) > time.Second {
			return nil
		}
		spans = append(spans, handling{pair[0].At, pair[1].At})
	}
	return spans
}

// mostAtOnce returns the largest number of spans that overlap, and when they do.
func mostAtOnce(spans []handling) (most int, at time.Time) {
	var open []time.Time
	for _, s := range slices.SortedFunc(slices.Values(spans), func(a, b handling) int { return a.from.Compare(b.from) }) {
		open = append(slices.DeleteFunc(open, func(end time.Time) bool { return !end.After(s.from) }), s.to)
		if len(open) > most {
			most, at = len(open), s.from
		}
	}
	return most, at
}

func TestKeyedLoad_FaultyJournals_AreFound(t *testing.T) {
	ran := func(from, to int64, failure string) []event {
		return []event{{At: time.UnixMilli(from)}, {At: time.UnixMilli(to), Ended: true, Error: failure}}
	}
	events := map[string][]event{"a": append(ran(1, 2, "again"), ran(5, 7, "")...), "early": ran(3, 4, ""), "overlaps": ran(6, 8, ""), "after": ran(7, 9, "")}
	for second, want := range map[string]int{"early": 1, "overlaps": 1, "missing": 1, "after": 0} {
		if got := inversions(map[string][]string{"k": {"a", second}}, events); len(got) != want {
			t.Errorf("%s: %q, want %d faults", second, got, want)
		}
	}
	if n, _ := mostAtOnce(slices.Concat(undisturbed(events["a"], 2), undisturbed(events["overlaps"], 1), undisturbed(events["after"], 1))); n != 2 {
		t.Errorf("%d attempts at a time, want 2", n)
	}
}
