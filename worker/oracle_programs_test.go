package worker_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"reparto/worker"
)

// A node is a part of a generated handler.
type node struct {
	kind, name string
	parts      []*node
	// fails is how many calls of a step's function fail. Its error has the form numbered errorForm.
	fails, errorForm int
	// repeats means that its steps are no decisions, unless they are in a race.
	repeats bool
	// gap is ordinary work before the node's call.
	gap time.Duration
}

const always = 1 << 30

func (n *node) String() string {
	if n.parts == nil {
		return fmt.Sprintf("%s:%s(fails %d, gap %v)", n.name, n.kind, min(n.fails, 9), n.gap)
	}
	return fmt.Sprintf("%s:%s%v", n.name, n.kind, n.parts)
}

type generator struct {
	*rand.Rand
	names int
}

func generate(seed uint64) *node {
	g := generator{Rand: rand.New(rand.NewPCG(seed, 1))}
	parts := []*node{g.node(3, false), g.node(2, false), {kind: "close", name: "end"}, {kind: "step", name: "last"}}
	return &node{kind: "sequence", name: "top", parts: parts}
}

// generateEarlierLife returns what a third of the handlers do before they begin again, and nil for the others.
func generateEarlierLife(seed uint64) *node {
	g := generator{Rand: rand.New(rand.NewPCG(seed, 3)), names: 1000}
	if g.IntN(3) > 0 {
		return nil
	}
	return &node{kind: "sequence", name: "earlier", parts: []*node{{kind: "receive", name: "hello"}, g.node(2, false)}}
}

func (g *generator) pick(words string) string {
	all := strings.Fields(words)
	return all[g.IntN(len(all))]
}

// node makes a step fail for good only if its error is caught.
func (g *generator) node(depth int, caught bool) *node {
	g.names++
	n := &node{name: fmt.Sprint("n", g.names), errorForm: g.IntN(4)}
	if depth == 0 || g.IntN(4) == 0 {
		n.kind = g.pick("step step step step call call sleep approval loop timeout panic any list checkpoint " +
			"tries tries patient hurried receive receive abort fallback fallback collect")
		n.fails = []int{0, 0, 0, 1, 1, 2}[g.IntN(6)]
		n.repeats = !caught && (n.kind == "collect" || n.kind == "step" && g.names%2 == 0)
		if caught && g.IntN(6) == 0 {
			n.fails = always
		}
		if g.IntN(6) == 0 {
			n.gap = 3 * time.Millisecond
		}
		return n
	}
	n.kind = g.pick("try try try sequence group context limit waitgroup race race defer nested swallow")
	n.parts = []*node{g.node(depth-1, caught || n.kind == "try"), g.node(depth-1, caught)}
	if n.kind != "try" && n.kind != "defer" && g.IntN(2) == 0 {
		n.parts = append(n.parts, g.node(depth-1, caught))
	}
	return n
}

// choices has the decisions that have led to a place in a handler, by the names of their nodes.
type choices map[string]string

func (c choices) and(others ...choices) choices {
	all := choices{}
	maps.Copy(all, c)
	for _, other := range others {
		maps.Copy(all, other)
	}
	return all
}

var errDown = errors.New("the service is down")

type statusError struct {
	Step string
	code int
}

func (e *statusError) Error() string { return fmt.Sprintf("%s: status %d", e.Step, e.code) }

func (n *node) failure() error {
	switch n.errorForm {
	case 0:
		return fmt.Errorf("%s: %w", n.name, errDown)
	case 1:
		return &statusError{n.name, 503}
	case 2:
		return errors.Join(errors.New("noise"), &statusError{n.name, 503})
	}
	return worker.Retry(fmt.Errorf("%s: %w", n.name, errDown), 0)
}

func isDown(err error) bool {
	status, ok := errors.AsType[*statusError](err)
	return errors.Is(err, errDown) || ok && status.code == 503
}

// perform runs a node, and returns seen with the decisions that it has made.
func (p *pass) perform(ctx context.Context, n *node, seen choices) (choices, error) {
	time.Sleep(n.gap)
	switch n.kind {
	case "sequence":
		return p.sequence(ctx, n, seen)
	case "try":
		after, err := p.perform(ctx, n.parts[0], seen)
		if !isDown(err) || errors.Is(err, worker.ErrSuspended) || ctx.Err() != nil {
			return after.and(choices{n.name: "passed"}), err
		}
		return p.caught(ctx, n, seen.and(choices{n.name: "caught"}))
	case "group", "context", "limit":
		return p.group(ctx, n, seen)
	case "waitgroup":
		return p.waitGroup(ctx, n, seen)
	case "race":
		return p.race(ctx, n, seen)
	case "defer":
		return p.deferring(ctx, n, seen)
	case "nested", "swallow":
		return worker.Step(ctx, n.name, func(ctx context.Context) (choices, error) {
			after, err := p.sequence(ctx, n, seen)
			if n.kind == "swallow" && errors.Is(err, worker.ErrSuspended) {
				return choices{n.name: "unwound"}, nil
			}
			return after, err
		})
	}
	choice, err := p.leaf(ctx, n, seen)
	return seen.and(choices{n.name: choice}), err
}

func (p *pass) sequence(ctx context.Context, n *node, seen choices) (_ choices, err error) {
	for _, part := range n.parts {
		if seen, err = p.perform(ctx, part, seen); err != nil {
			return nil, err
		}
	}
	return seen, nil
}

func (p *pass) group(ctx context.Context, n *node, seen choices) (choices, error) {
	g := new(errgroup.Group)
	if n.kind != "group" {
		g, ctx = errgroup.WithContext(ctx)
	}
	if n.kind == "limit" {
		g.SetLimit(len(n.parts) - 1)
	}
	after := make([]choices, len(n.parts))
	for i, part := range n.parts {
		g.Go(func() (err error) {
			after[i], err = p.perform(ctx, part, seen)
			return err
		})
	}
	err := g.Wait()
	return seen.and(after...), err
}

func (p *pass) waitGroup(ctx context.Context, n *node, seen choices) (choices, error) {
	var wg sync.WaitGroup
	after, errs := make([]choices, len(n.parts)), make([]error, len(n.parts))
	for i, part := range n.parts {
		wg.Go(func() { after[i], errs[i] = p.perform(ctx, part, seen) })
	}
	wg.Wait()
	return seen.and(after...), errors.Join(errs...)
}

// race cancels the losers. Half of the races also wait for them.
func (p *pass) race(ctx context.Context, n *node, seen choices) (choices, error) {
	type finish struct {
		seen choices
		err  error
	}
	ctx, cancel := context.WithCancel(context.WithValue(ctx, inRace{}, true))
	defer cancel()
	finishes := make(chan finish, len(n.parts))
	for _, part := range n.parts {
		p.trial.goroutines.Go(func() {
			after, err := p.perform(ctx, part, seen)
			finishes <- finish{after.and(choices{n.name: part.name}), err}
		})
	}
	first := <-finishes
	if n.errorForm%2 == 0 {
		cancel()
		for range n.parts[1:] {
			<-finishes
		}
	}
	return first.seen, first.err
}

func (p *pass) deferring(ctx context.Context, n *node, seen choices) (after choices, err error) {
	defer func() {
		_, failed := p.perform(ctx, n.parts[1], seen)
		err = errors.Join(err, failed)
	}()
	return p.perform(ctx, n.parts[0], seen)
}

// leaf makes the calls of a node without parts, and returns its decision.
func (p *pass) leaf(ctx context.Context, n *node, seen choices) (string, error) {
	payload, _ := json.Marshal(seen)
	child := worker.ChildTask{Function: "child", Payload: payload}
	switch n.kind {
	case "call":
		return "", errorOf(worker.Call(ctx, n.name, child))
	case "sleep":
		return "", worker.Sleep(ctx, n.name, p.trial.duration())
	case "approval":
		_, err := worker.Call(ctx, n.name, worker.ChildTask{Function: "approve", Manual: true, TTL: 3 * time.Second})
		if _, expired := errors.AsType[*worker.ChildError](err); expired && ctx.Err() == nil {
			return "", nil
		}
		return "", err
	case "checkpoint":
		return "", worker.Checkpoint(ctx, n.name, 1)
	case "any", "list":
		return p.children(ctx, n)
	case "tries", "patient", "hurried", "receive":
		return p.timed(ctx, n, seen, child)
	case "doomed":
		return "", p.doomedStep(ctx, n)
	case "close":
		return p.closeInbox(ctx, n)
	case "abort":
		return "", worker.OnAbort(ctx, n.name, worker.ChildTask{Function: "clean-up"})
	case "fallback":
		return "", p.fallBack(ctx, n, seen)
	case "collect":
		return "", p.collect(ctx, n, seen)
	case "loop":
		return p.loop(ctx, n, seen)
	case "timeout":
		limited, cancel := context.WithTimeout(ctx, 25*time.Millisecond)
		defer cancel()
		value, err := p.step(limited, n, seen)
		if errors.Is(err, context.DeadlineExceeded) && limited.Err() != nil {
			return "timed out", nil
		}
		return value, err
	case "panic":
		return p.recovering(ctx, n, seen)
	}
	return p.step(ctx, n, seen)
}

// children starts a list whose order differs between passes.
func (p *pass) children(ctx context.Context, n *node) (string, error) {
	items := []string{"a", "b", "c"}
	if n.kind == "list" && p.number%2 == 0 {
		items = []string{"c", "a", "b"}
	}
	var tasks []worker.ChildTask
	for _, item := range items {
		tasks = append(tasks, worker.ChildTask{Function: "echo", Payload: []byte(item)})
	}
	children, err := worker.StartAll(ctx, n.name, tasks)
	if err != nil {
		return "", err
	}
	if n.kind == "any" {
		first, err := worker.WaitAny(ctx, n.name+"/first", children...)
		return first.Name, err
	}
	results, err := worker.WaitAll(ctx, children...)
	for i, result := range results {
		if string(result) != items[i] {
			p.trial.report("the item %s of %s got the result %s", items[i], n.name, result)
		}
	}
	return "", err
}

func (p *pass) loop(ctx context.Context, n *node, seen choices) (string, error) {
	for try := 0; ; try++ {
		value, err := p.step(ctx, n, seen)
		if !isDown(err) || try == 2 || ctx.Err() != nil {
			return fmt.Sprint(value, " in try ", try), err
		}
		if n.errorForm%2 == 0 {
			if err := worker.Sleep(ctx, fmt.Sprint(n.name, "/pause/", try), p.trial.duration()); err != nil {
				return "", err
			}
		}
	}
}

func (p *pass) recovering(ctx context.Context, n *node, seen choices) (choice string, err error) {
	defer func() {
		if recover() != nil {
			choice = "recovered"
		}
	}()
	return p.step(ctx, n, seen)
}

func (p *pass) step(ctx context.Context, n *node, seen choices) (string, error) {
	return p.stepWith(ctx, n, seen, worker.StepOptions{RepeatFailure: n.repeats && ctx.Value(inRace{}) == nil})
}

func (p *pass) stepWith(ctx context.Context, n *node, seen choices, o worker.StepOptions) (string, error) {
	return worker.StepWith(ctx, n.name, o, func(ctx context.Context) (string, error) {
		try, lives := p.begin(n, seen)
		if !lives {
			return "", errors.New("the worker is dead")
		}
		p.trial.checkKey(ctx, n.name)
		select {
		case <-time.After(p.trial.duration()):
		case <-ctx.Done():
			if errors.Is(context.Cause(ctx), worker.ErrSuspended) {
				p.trial.report("a suspension has aborted the step %s", n.name)
			}
			return "", ctx.Err()
		}
		switch {
		case try > n.fails:
			p.finish(n)
			return fmt.Sprint("value ", try), nil
		case n.kind == "panic":
			panic(n.name + " has a bug")
		}
		return "", n.failure()
	})
}
