package balance

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// setTag makes t a request that belongs to a session of the worker with this tag.
func setTag(t *task.Task, tag string) {
	t.Request |= task.Tagged
	t.Metadata, t.Stream = map[string]string{task.WorkerTagKey: tag}, task.StreamAwaited
	t.RunAtMostOnce()
}

// waitingFor returns the IDs of the tasks that are queued for a worker, in ascending order.
func waitingFor(t *target) (ids []string) {
	for l := range t.lanes {
		for e := range l.tasks {
			ids = append(ids, e.task.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// serverPool is a State with the forwarding workers of one function.
type serverPool struct {
	testing.TB
	*State
	now      time.Time
	requests int
}

const serverFunction = "/http/app"

func newServerPool(t testing.TB) *serverPool {
	return &serverPool{TB: t, State: New(Options{}), now: start}
}

// join adds a worker whose tag is its ID.
func (p *serverPool) join(r Registration) *Session {
	r.Functions, r.Tag, r.Forwards, r.Slots = []string{serverFunction}, r.WorkerID, true, max(r.Slots, 1)
	return p.Join(p.now, r)
}

// request submits t, with a tag unless that is empty, and a time limit of an hour.
func (p *serverPool) request(tag string, t task.Task) Ref {
	p.requests++
	t.ID, t.Function, t.Deadline, t.MaxAttempts = fmt.Sprint("t", p.requests), serverFunction, p.now.Add(time.Hour), 1
	if tag != "" {
		setTag(&t, tag)
	}
	ref, _, err := p.Submit(p.now, &t)
	if err != nil {
		p.Fatal(err)
	}
	return ref
}

func (p *serverPool) pass(d time.Duration) {
	p.now = p.now.Add(d)
	p.Tick(p.now)
}

// answer ends the first attempt of a session.
func (p *serverPool) answer(ses *Session) {
	a := ses.assignments[0]
	p.Result(p.now, ses, &Result{Token: a.token, Attempt: int(a.attempt)})
}

func (p *serverPool) facts() PoolFacts { return p.Pools.factsOf(p.now, p.functions[serverFunction]) }

// lastFailure returns the message of the latest task that has failed.
func (p *serverPool) lastFailure() (message string) {
	for _, e := range p.Take() {
		if e.Kind == Finish && e.Outcome.Failure != nil {
			message = e.Outcome.Failure.Message
		}
	}
	return message
}

func TestTags_WaitEnds_TheErrorNamesTheCause(t *testing.T) {
	for _, c := range []struct {
		want    string
		worker  Registration
		then    func(*serverPool, *Session)
		tag     string
		relayed bool
	}{
		{want: "raise its --slots", tag: "w", then: func(p *serverPool, _ *Session) { p.request("w", task.Task{}) }},
		{want: "has paused", tag: "w", then: func(p *serverPool, ses *Session) { p.Pauses.Set(p.now, ses, true) }},
		{want: "is stopping", tag: "w", then: func(p *serverPool, ses *Session) { p.Drain(ses) }},
		{want: "does not relay WebSockets", tag: "w", relayed: true},
		{want: "connect each worker to all balancers", tag: "w", relayed: true, worker: Registration{Node: "b"}},
		{want: "upgrade them for WebSockets", relayed: true},
		{want: "WebSockets don't cross the link", relayed: true, worker: Registration{Node: "b"}},
	} {
		for _, maxWait := range []time.Duration{0, time.Second} {
			t.Run(fmt.Sprint(c.want, "/max-wait ", maxWait), func(t *testing.T) {
				p := newServerPool(t)
				p.LimitFunction(p.now, serverFunction, task.FunctionLimits{MaxWait: maxWait})
				c.worker.WorkerID = "w"
				ses := p.join(c.worker)
				if c.then != nil {
					c.then(p, ses)
				}
				e := p.tasks.get(p.request(c.tag, task.Task{Relayed: c.relayed}))
				e.task.Deadline = p.now.Add(time.Minute)
				p.setTimer(e)
				p.pass(time.Second)
				p.pass(time.Minute)
				if got := p.lastFailure(); !strings.Contains(got, c.want) {
					t.Errorf("the message is %q", got)
				}
			})
		}
	}
}

func TestPoolFacts_ServerWithoutRelayLosesAHandshake_IsNotUnserved(t *testing.T) {
	p := newServerPool(t)
	p.LimitFunction(p.now, serverFunction, task.FunctionLimits{MaxWait: time.Second})
	p.join(Registration{WorkerID: "w", Node: "b"})
	p.request("", task.Task{Relayed: true})
	p.pass(time.Second)
	if facts := p.facts(); facts.LacksRelay || facts.HasKnownTrouble() {
		t.Errorf("the facts are %+v", facts)
	}
}

func TestTags_KeysWithWeights_ShareTheirWorker(t *testing.T) {
	p := newServerPool(t)
	p.LimitFunction(p.now, serverFunction, task.FunctionLimits{Weights: []task.KeyWeight{{Pattern: "heavy", Weight: 3}}})
	ses := p.join(Registration{WorkerID: "w"})
	for _, key := range []string{"heavy", "light", "untagged"} {
		for range 100 {
			p.request(map[bool]string{true: "w"}[key != "untagged"], task.Task{Key: key})
		}
	}
	turns := map[string]int{}
	for range 100 {
		p.answer(ses)
		turns[ses.assignments[0].entry.task.Key]++
	}
	// The weights are exact among the lanes. Against untagged tasks, they hold only roughly.
	isWeighted := turns["heavy"] >= 3*turns["light"]-3 && turns["heavy"] <= 3*turns["light"]+3
	if !isWeighted || turns["untagged"] < 15 || turns["untagged"] > 35 {
		t.Errorf("the keys have had %v turns", turns)
	}
}

func TestTags_MadeUpTags_CostNoMemory(t *testing.T) {
	for _, expected := range []time.Duration{0, time.Minute} {
		p := newServerPool(t)
		p.Tags.ExpectUntil(p.now.Add(expected))
		p.join(Registration{WorkerID: "w"})
		before := p.Tags.bytes()
		for i := range 100 {
			p.Cancel(p.now, p.request(fmt.Sprint("made-up-", i), task.Task{}), task.CancelClientGone)
		}
		if after := p.Tags.bytes(); after != before {
			t.Errorf("with a wait of %v, the tags have grown from %d to %d bytes", expected, before, after)
		}
	}
}

func TestTags_EachTaskHasALane_TheMemoryIsCounted(t *testing.T) {
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	// uncounted returns by how many bytes the heap outgrows the count, for each task.
	uncounted := func(tagOf func(int) string) int {
		const tasks = 20_000
		p := newServerPool(t)
		p.Tags.ExpectUntil(p.now.Add(time.Minute))
		before := heap()
		for i := range tasks {
			p.request(tagOf(i), task.Task{Key: fmt.Sprint("k", i)})
		}
		return (heap() - before - p.Memory().total()) / tasks
	}
	for name, tagOf := range map[string]func(int) string{
		"one worker": func(int) string { return "w" }, "a worker each": func(i int) string { return fmt.Sprint("w", i) },
	} {
		if n := uncounted(tagOf); n > 0 {
			t.Errorf("%s: %d bytes of each task are not counted", name, n)
		}
	}
}

func TestPoolFacts_HeldSlots(t *testing.T) {
	type request struct {
		tag    string
		traits task.RequestTraits
	}
	stream, post, ofSession := request{"w", task.StaysOpen}, request{}, request{tag: "w"}
	for name, c := range map[string]struct {
		running  []request
		waiting  request
		after    time.Duration
		hasOther bool // a second worker, which is busy with a POST
		want     bool
	}{
		"streams":                      {[]request{stream, stream}, post, 20 * time.Second, false, true},
		"new streams":                  {[]request{stream, stream}, post, 10 * time.Second, false, false},
		"a tool asks its client":       {[]request{stream, ofSession}, ofSession, 20 * time.Second, true, true},
		"another worker will be free":  {[]request{stream, stream}, post, time.Minute, true, false},
		"long answers":                 {[]request{post, post}, post, 5 * time.Minute, false, false},
		"long answers in sessions":     {[]request{ofSession, ofSession}, ofSession, 5 * time.Minute, false, false},
		"a long answer, and a stream":  {[]request{stream, post}, post, 5 * time.Minute, false, false},
		"answers that seem not to end": {[]request{post, post}, post, 11 * time.Minute, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			p := newServerPool(t)
			p.join(Registration{WorkerID: "w", Slots: len(c.running)})
			for _, r := range c.running {
				p.request(r.tag, task.Task{Request: r.traits})
			}
			if c.hasOther {
				p.join(Registration{WorkerID: "other"})
				p.request("", task.Task{})
			}
			p.request(c.waiting.tag, task.Task{})
			p.pass(c.after)
			if got := p.facts().Queue.HeldSlots; (got != nil) != c.want || got != nil && got.WorkerID != "w" {
				t.Errorf("the held slots are %+v", got)
			}
		})
	}
}

// BenchmarkTaggedCycle submits and finishes a tagged task, while tasks with a key each wait for each of ten workers.
func BenchmarkTaggedCycle(b *testing.B) {
	for _, waiting := range []int{100, 50_000} {
		b.Run(fmt.Sprint("waiting=", waiting), func(b *testing.B) {
			p := newServerPool(b)
			var workers []*Session
			for i := range 10 {
				workers = append(workers, p.join(Registration{WorkerID: fmt.Sprint("w", i)}))
			}
			submit := func() *Session {
				ses := workers[p.requests%len(workers)]
				p.request(ses.Tag, task.Task{Key: fmt.Sprint("k", p.requests)})
				return ses
			}
			for range waiting {
				submit()
			}
			for b.Loop() {
				p.answer(submit())
				p.Take()
			}
		})
	}
}
