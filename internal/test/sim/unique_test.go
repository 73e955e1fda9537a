package sim

import (
	"context"
	"fmt"
	"time"
)

// addUnique gives a task one of a few values. Runs have values of their own, since a child could never start while
// its parent holds its value.
func (b *batch) addUnique(s *story) {
	s.task.Unique = pick(b.dice, "a", "b", "c")
	s.task.UniqueUntilStart = b.dice.chance(40)
	if len(s.script.Moves) > 0 {
		s.task.Unique = "run"
	}
}

// competitors is how many callers send unique tasks at the same moments.
const competitors = 3

// compete sends unique tasks until ctx ends. In each round, all competitors use one function and key, each at its
// own balancer.
func (w *world) compete(ctx context.Context, number int) {
	const beat = 8 * time.Second
	c := &caller{w: w, name: fmt.Sprint("u", number)}
	if w.plan.has(owners) {
		c.owner = "bob"
	}
	c.Client = w.dial(c.name, c.owner, number%w.plan.Balancers)
	for sleep(ctx, time.Until(time.Now().Truncate(beat).Add(beat))) {
		common := diceOf(w.plan.Seed, fmt.Sprint("competition ", time.Now().Unix()))
		function := pick(common, w.plan.Functions...)
		key := pick(common, "", specialKey)
		b := c.newBatch()
		for range 1 + b.dice.IntN(3) {
			s := b.addOptions(b.newStory(function))
			s.task.Key = key
			b.addUnique(s)
		}
		sleep(ctx, b.dice.between(0, pick(b.dice, 0, 2*w.plan.StoreLatency)))
		c.enqueueWithin(pick(b.dice, time.Second, callLimit), b.stories) // some give up early
	}
}
