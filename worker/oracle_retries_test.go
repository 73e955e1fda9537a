package worker_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"reparto/worker"
)

// deployedFunction is the name under which passes run after a deploy. As a new process would, the worker has seen no
// error of that function.
const deployedFunction = "run-deployed"

func (n *node) has(kind string) bool {
	return n.kind == kind || slices.ContainsFunc(n.parts, func(part *node) bool { return part.has(kind) })
}

func (p *pass) deployed() bool { return p.trial.deployAt > 0 && p.number >= p.trial.deployAt }

// inRace is the key of a context's value in the branches of a race.
type inRace struct{}

// caught runs the branch that follows an error. A deploy adds a step at its beginning, but not in a race: a longer
// branch may lose what it had won.
func (p *pass) caught(ctx context.Context, n *node, seen choices) (choices, error) {
	if p.deployed() && ctx.Value(inRace{}) == nil {
		if _, err := p.step(ctx, &node{name: n.name + "/added"}, seen); err != nil {
			return nil, err
		}
	}
	return p.perform(ctx, n.parts[1], seen)
}

// fallBack pays two payees, each through the first of two banks that works. The first bank fails once for each.
func (p *pass) fallBack(ctx context.Context, n *node, seen choices) error {
	for payee := range 2 {
		var err error
		for bank, fails := range []int{1, payee * n.fails} {
			name := fmt.Sprint(n.name, "/", payee, "/", bank)
			if _, err = p.step(ctx, &node{name: name, fails: fails, errorForm: n.errorForm}, seen); !isDown(err) {
				seen = seen.and(choices{name: "paid"})
				break
			}
			seen = seen.and(choices{name: "down"})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// collect makes three steps, and returns the first of their errors.
func (p *pass) collect(ctx context.Context, n *node, seen choices) (first error) {
	for item := range 3 {
		each := *n
		each.name = fmt.Sprint(n.name, "/", item)
		_, err := p.step(ctx, &each, seen)
		if err != nil && !isDown(err) {
			return err
		}
		first = cmp.Or(first, err)
	}
	return first
}

// checkKey verifies that a step has one key in all its calls, and that no other step has it.
func (t *trial) checkKey(ctx context.Context, step string) {
	key, err := worker.StepKey(ctx)
	if err != nil {
		t.report("the step %s has no key: %v", step, err)
	}
	t.locked(func() { t.act(choices{"the key of " + step: key, "the step of " + key: step}) })
}
