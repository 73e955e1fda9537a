package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"reparto/client"
	"reparto/gen/reason"
)

// A caller is a program that sends batches of tasks, and follows some of them.
type caller struct {
	*client.Client
	w           *world
	name, owner string
	serves      int
	dice        dice
	batches     int
}

func (w *world) newCaller(number int) *caller {
	c := &caller{w: w, name: fmt.Sprintf("c%d", number)}
	c.dice = diceOf(w.plan.Seed, c.name)
	if c.serves = c.dice.IntN(w.plan.Balancers); number > 0 && c.dice.chance(60) {
		c.serves = anyBalancer
	}
	if w.plan.has(owners) {
		c.owner = pick(c.dice, "ann", "bob")
	}
	c.Client = w.dial(c.name, c.owner, c.serves)
	return c
}

// run returns when ctx has ended and the calls have returned.
func (c *caller) run(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	if c.w.plan.has(probes) && c.serves >= 0 {
		calls.Go(func() { c.probe(ctx) })
	}
	for sleep(ctx, c.dice.between(0, 8*time.Second)) {
		calls.Go(c.newBatch().send)
	}
}

func (c *caller) newBatch() *batch {
	c.batches++
	name := fmt.Sprintf("%s-%02d", c.name, c.batches)
	b := &batch{caller: c, name: name, dice: diceOf(c.w.plan.Seed, name)}
	b.stride, b.brokenShare = pick(b.dice, 1, 37, 99), pick(b.dice, 10, 20, 80)
	return b
}

// probe enqueues plain tasks, which no other function may delay.
func (c *caller) probe(ctx context.Context) {
	for i := 0; sleep(ctx, 3*time.Second); i++ {
		s := &story{id: fmt.Sprintf("%s-probe-%d", c.name, i), owner: c.owner, probe: c.w.balancers[c.serves].name}
		s.task = client.DurableTask{ID: s.id, Function: plain, Payload: []byte(s.id)}
		c.enqueue(s)
	}
}

// flood gives one key of one owner a backlog at the first balancer, again and again until ctx ends.
func (w *world) flood(ctx context.Context) {
	c := &caller{w: w, name: "flood", dice: diceOf(w.plan.Seed, "flood")}
	if w.plan.has(owners) {
		c.owner = "bob"
	}
	c.Client = w.dial(c.name, c.owner, 0)
	for round := 0; round < 3 && sleep(ctx, c.dice.between(0, 40*time.Second)); round++ {
		b := &batch{caller: c, name: fmt.Sprint("flood-", round), dice: c.dice, stride: 1}
		for range 20 + c.dice.IntN(20) {
			s := b.newStory(plain)
			s.task.Key, s.task.AttemptTimeout, s.script = "flood", 0, script{Takes: 400 * time.Millisecond}
		}
		b.enqueue(b.stories...)
		if round == 0 && slices.Contains(w.plan.Faults, failReads) {
			w.failReadsOfFlood()
		}
	}
}

// A batch is tasks whose IDs have one prefix.
type batch struct {
	*caller
	name    string
	dice    dice
	stories []*story

	stride      int // between the IDs of two tasks, so that listings are not in the order of enqueueing
	brokenShare int // in percent
}

func (b *batch) send() {
	p, d := b.w.plan, b.dice
	switch {
	case p.has(submits) && d.chance(25):
		b.submit(b.newStory(pick(d, p.Functions...)))
		return
	case p.has(reminders) && d.chance(15):
		for range 1 + d.IntN(12) {
			b.newStory(plain).task.Delay = reminderDelay
		}
	case p.has(graphs) && d.chance(60):
		b.addGraph()
	default:
		function, size := pick(d, p.Functions...), 1+d.IntN(5)
		if p.has(backlogs) && d.chance(25) {
			size = 10 + d.IntN(30)
		}
		for range size {
			b.addOptions(b.newStory(function))
		}
	}
	for _, s := range b.stories {
		mayBeUnique := len(s.after) == 0 && s.task.Delay != reminderDelay
		if p.has(uniques) && mayBeUnique && d.chance(30) {
			b.addUnique(s)
		}
	}
	if d.chance(50) {
		b.enqueue(b.stories...)
	} else {
		for _, s := range b.stories {
			b.enqueue(s)
			sleep(b.w.ctx, d.between(0, pick(d, 0, time.Second)))
		}
	}
	for _, s := range b.stories {
		b.follow(s)
	}
}

// reminderDelay is longer than any world.
const reminderDelay = 24 * time.Hour

// addBallast fills about half of each balancer's memory with reminders that have a dependency.
func (w *world) addBallast() {
	for number, at := range w.balancers {
		name := "ballast-" + at.name
		c := &caller{w: w, Client: w.dial(name, "ops", number)}
		var stories []*story
		for i := range w.plan.MaxWarm/2 + diceOf(w.plan.Seed, name).IntN(3) {
			s := &story{id: fmt.Sprint(name, "-", i)}
			if s.task = (client.DurableTask{ID: s.id, Function: plain, Delay: reminderDelay}); i > 0 {
				s.task.After.IDs = []string{stories[0].id}
			}
			stories = append(stories, s)
		}
		c.enqueue(stories...)
	}
}

func (b *batch) newStory(function string) *story {
	p, d := b.w.plan, b.dice
	s := &story{id: fmt.Sprintf("%s.%02d", b.name, len(b.stories)*b.stride%100), owner: b.owner, batch: b.name}
	s.task = client.DurableTask{ID: s.id, Function: function, Payload: []byte(s.id), Key: fmt.Sprintf("k%d", d.IntN(p.Keys))}
	s.script.Takes = d.between(0, pick(d, 10*time.Millisecond, 300*time.Millisecond, 2*time.Second))
	if p.has(options) && d.chance(20) {
		s.task.Key = ""
	}
	if p.has(priorities) {
		s.task.Priority = d.IntN(6)
	}
	if p.has(longHandlers) && d.chance(p.LongShare) {
		s.script.Takes, s.script.Outlasts = d.between(5*time.Second, 30*time.Second), d.between(0, pick(d, 0, 20*time.Second))
		s.task.AttemptTimeout = pick(d, 0, 0, 0, 4*time.Second)
	}
	if p.has(failures) {
		s.script.Retries, s.script.Broken, s.script.Message = pick(d, 0, 0, 0, 1, 2), d.chance(b.brokenShare), pick(d, 10, 2000)
		s.script.Snoozes = d.chance(10)
	}
	b.stories = append(b.stories, s)
	return s
}

// addOptions chooses the options that only durable tasks have.
func (b *batch) addOptions(s *story) *story {
	if b.addTaskOptions(s); b.w.plan.has(runs) && !s.task.Manual && b.dice.chance(25) {
		b.addMoves(s, 2)
	}
	return s
}

// ownMetadata is the name of an entry that a task may have.
const ownMetadata = "own"

// addTaskOptions chooses those that are not about steps and children.
func (b *batch) addTaskOptions(s *story) {
	p, d, t := b.w.plan, b.dice, &s.task
	if p.has(delays) && d.chance(25) {
		t.Delay = d.between(time.Second, 30*time.Second)
	}
	if p.has(surges) && d.chance(90) {
		t.Delay = time.Until(time.Now().Truncate(25*time.Second)) + d.between(28*time.Second, 30*time.Second)
	}
	if p.has(deadlines) && d.chance(30) {
		t.ExpireAt = time.Now().Add(t.Delay + d.between(2*time.Second, pick(d, 5*time.Second, 40*time.Second)))
	}
	if p.has(failures) {
		t.Backoff.Initial = pick(d, 0, 5*time.Second)
	}
	if p.has(callbacks) && d.chance(30) {
		t.OnFinish.Function = callback
	}
	if p.has(output) && d.chance(60) {
		s.script.Items, s.script.ItemSize = 1+d.IntN(6), pick(d, 0, 0, 6000)
	}
	if p.has(options) {
		t.MaxAttempts = pick(d, 0, 0, 1, 2)
		t.Metadata = map[string]string{ownMetadata: fmt.Sprint(d.Uint32())}
	}
	t.Manual = p.has(questions) && d.chance(15)
}

// addGraph adds a chain, a join or any graph, across all functions.
func (b *batch) addGraph() {
	d := b.dice
	add := func(after ...*story) {
		s := b.addOptions(b.newStory(pick(d, append([]string{plain}, b.w.plan.Functions...)...)))
		for _, dependency := range after {
			if !slices.Contains(s.after, dependency) {
				s.after, s.task.After.IDs = append(s.after, dependency), append(s.task.After.IDs, dependency.id)
			}
		}
		switch a := &s.task.After; {
		case len(a.IDs) == 0:
		case len(a.IDs) == 1 && d.chance(30):
			a.Pipe, s.task.Payload = true, nil
		default:
			a.Always, a.OmitResults = d.chance(50), d.chance(40)
		}
	}
	add()
	switch size := 1 + d.IntN(pick(d, 3, 12)); d.IntN(3) {
	case 0:
		for range size {
			add(b.stories[len(b.stories)-1])
		}
	case 1:
		for range size {
			add()
		}
		add(b.stories...)
	default:
		for range size {
			add(pick(d, b.stories...), pick(d, b.stories...))
		}
	}
}

// callLimit ends a call that would otherwise keep a broken world from ending.
const callLimit = 3 * time.Minute

// enqueue sends tasks in one call.
func (c *caller) enqueue(stories ...*story) { c.enqueueWithin(callLimit, stories) }

func (c *caller) enqueueWithin(limit time.Duration, stories []*story) {
	h := c.w.history
	ctx, cancel := context.WithTimeout(c.w.ctx, limit)
	defer cancel()
	var tasks []client.DurableTask
	for _, s := range stories {
		tasks = append(tasks, s.task)
	}
	h.add(stories...)
	answers := make([]client.Enqueued, 1)
	if len(tasks) == 1 {
		answers[0].ID, answers[0].Err = c.Enqueue(ctx, tasks[0])
	} else {
		answers = c.EnqueueAll(ctx, tasks)
	}
	h.locked(func() {
		now := h.now()
		for i, s := range stories {
			s.sent.to, s.acked, s.refusal = now, answers[i].Err == nil, reasonOf(answers[i].Err)
			if s.acked && answers[i].ID != s.id {
				s.acked, s.firstID, s.refusal = false, answers[i].ID, string(reason.KeyInUse)
			}
		}
	})
	if answers[0].Err == nil {
		c.w.acknowledged(callAcknowledged, answers[0].ID)
	}
}

// submit submits a task, and sometimes leaves before its outcome.
func (b *batch) submit(s *story) {
	h, d, t := b.w.history, b.dice, &s.task
	timeout := pick(d, 2*time.Second, 10*time.Second, time.Minute)
	ctx, leave := context.WithCancel(b.w.ctx)
	defer leave()
	if d.chance(30) {
		defer time.AfterFunc(d.between(0, 3*time.Second), leave).Stop()
	}
	s.submitted = true
	h.add(s)
	out, err := b.Submit(ctx, client.Task{
		ID: s.id, Function: t.Function, Payload: t.Payload, Key: t.Key, Priority: t.Priority, AttemptTimeout: t.AttemptTimeout, Timeout: timeout,
	})
	h.locked(func() {
		s.sent.to, s.refusal, s.reachedMaxWait = h.now(), reasonOf(err), isMaxWait(err)
		if id, _, _ := strings.Cut(string(out.Result), "#"); err == nil && id != s.id {
			s.firstID = id
		} else if err == nil {
			s.sights = append(s.sights, sight{span: s.sent, TaskInfo: client.TaskInfo{State: client.Succeeded, Result: out.Result}})
		}
	})
}

// follow waits for some tasks, and reads the output of some, from now or from later.
func (b *batch) follow(s *story) {
	w := b.w
	if !s.acked || s.task.Delay == reminderDelay {
		return
	}
	if b.dice.chance(15) {
		w.processes.Go(func() {
			_, _ = b.Wait(w.ctx, s.id)
			w.get(b.Client, s)
		})
	}
	if late := b.dice.between(0, pick(b.dice, 0, time.Minute)); s.script.Items > 0 {
		w.processes.Go(func() {
			if sleep(w.ctx, late) {
				b.read(s)
			}
		})
	}
}

// read reads output as the manual says: it discards its text when another attempt begins, and that of a step
// which runs again.
func (c *caller) read(s *story) {
	var r reading
	var kept []client.OutputItem
	for item, err := range c.Output(c.w.ctx, s.id, client.OutputOptions{Follow: true}) {
		if err != nil {
			return
		}
		if item.Restarted {
			r, kept = reading{}, nil
		}
		if step := item.RestartedStep; step != "" {
			kept = slices.DeleteFunc(kept, func(earlier client.OutputItem) bool { return earlier.Step == step })
		}
		kept = append(kept, item)
		r.skipped += int(item.Skipped)
		if item.Kind == client.OutputEnd {
			for _, item := range kept {
				r.text += strings.TrimSpace(string(item.Data))
			}
			r.task = *item.Task
			c.w.history.locked(func() { s.readings = append(s.readings, r) })
		}
	}
}
