package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"reparto/worker"
)

// A move is a named call of a handler. The moves of a script come before its other work.
type move struct {
	Kind     moveKind
	Name     string
	Takes    time.Duration // of a step, a page or a sleep
	Catches  bool          // the handler goes on after the failure of a child
	Repeats  bool          // a tried step has RepeatFailure
	children []*story      // models, which history.starting copies
}

type moveKind string

const (
	step       moveKind = "step"
	checkpoint moveKind = "checkpoint"
	nap        moveKind = "sleep"
	callChild  moveKind = "call"
	waitAll    moveKind = "wait for all"
	waitAny    moveKind = "wait for any"
	abandon    moveKind = "start and leave"
	detach     moveKind = "detach"
	// tryStep has a step that fails the first time that it runs. The handler then undoes it, and sleeps.
	tryStep moveKind = "try"
	// stepBesideNap has a step and a sleep in an errgroup.
	stepBesideNap moveKind = "step beside a sleep"

	// These are only in the history.
	stepBody    moveKind = "run the step"
	readCursor  moveKind = "read the checkpoint"
	childResult moveKind = "result of"
	triedBody   moveKind = "run the tried step"
	undoBody    moveKind = "undo"
)

// abandonedDelay keeps a world from settling unless the end of its parent cancels the child.
const abandonedDelay = time.Hour

// addMoves makes a task a run, with at most so many levels of children.
func (b *batch) addMoves(s *story, levels int) {
	d := b.dice
	if d.chance(5) { // a large run that has waited often keeps its slot while it waits
		for i := range 32 {
			s.script.Moves = append(s.script.Moves, move{Kind: pick(d, step, step, step, nap), Name: fmt.Sprint("early", i), Takes: 50 * time.Millisecond})
		}
	}
	s.script.SavesLate = b.w.plan.has(lateSaves)
	for i := range 1 + d.IntN(4) {
		m := move{Kind: pick(d, step, step, checkpoint, nap, tryStep, stepBesideNap), Name: fmt.Sprint("m", i), Takes: d.between(0, pick(d, 0, time.Second, 3*time.Second))}
		if levels > 0 && d.chance(50) {
			m.Kind, m.Catches = pick(d, callChild, callChild, waitAll, waitAny, abandon, detach), d.chance(50)
			for n := 1 + d.IntN(3); n > 0 && (m.Kind != callChild || m.children == nil); n-- {
				m.children = append(m.children, b.newChild(m.Kind, levels-1))
			}
		} else if m.Kind == nap {
			m.Takes *= 5
		}
		m.Repeats = m.Kind == tryStep && i%3 == 1
		s.script.Moves = append(s.script.Moves, m)
	}
	if b.w.plan.has(signals) && levels > 0 {
		b.addSignalMoves(s)
	}
}

func (b *batch) newChild(kind moveKind, levels int) *story {
	d, apart := b.dice, *b
	apart.stories = nil
	c := apart.newStory(pick(d, plain, pick(d, b.w.plan.Functions...)))
	b.addTaskOptions(c)
	if t := &c.task; !t.ExpireAt.IsZero() {
		t.TTL, t.ExpireAt = time.Until(t.ExpireAt), time.Time{}
	}
	if c.detached = kind == detach; kind == abandon && d.chance(50) {
		c.task.Function, c.task.Delay, c.task.TTL = plain, abandonedDelay, 0
	}
	if !c.task.Manual && d.chance(25) {
		b.addMoves(c, levels)
	}
	// Other runs wait for the original of a unique value, so it must not wait for them.
	endsAlone := c.task.Function == plain && len(c.script.Moves) == 0 && c.task.Delay != abandonedDelay
	if b.w.plan.has(uniques) && endsAlone && kind != onAbort && d.chance(15) {
		b.addUnique(c)
	}
	return c
}

// A mover makes the moves of one attempt.
type mover struct {
	h       *history
	story   *story
	attempt int
}

func (r mover) run(ctx, alive context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(alive, stop)()
	for _, m := range r.story.script.Moves {
		err := r.noteWait(alive, m, func() error { return r.make(ctx, m) })
		if _, failed := errors.AsType[*worker.ChildError](err); err != nil && (!failed || !m.Catches) {
			return err
		}
	}
	return nil
}

func (r mover) make(ctx context.Context, m move) error {
	switch m.Kind {
	case step:
		return r.record(step, m.Name, func() (string, error) {
			return worker.Step(ctx, m.Name, func(ctx context.Context) (string, error) { return r.stepBody(ctx, m) })
		})
	case checkpoint:
		return r.turnPages(ctx, m)
	case nap:
		return r.record(nap, m.Name, func() (string, error) { return "", worker.Sleep(ctx, m.Name, m.Takes) })
	case receive, closeInbox, onAbort, timedCall, largeSteps:
		return r.makeSignalMove(ctx, m)
	case tryStep:
		return r.try(ctx, m)
	case stepBesideNap:
		branches, ctx := errgroup.WithContext(ctx)
		branches.Go(func() error { return r.make(ctx, move{Kind: step, Name: m.Name, Takes: m.Takes}) })
		branches.Go(func() error { return r.make(ctx, move{Kind: nap, Name: m.Name + "/nap", Takes: 2 * time.Second}) })
		return branches.Wait()
	default:
		return r.useChildren(ctx, m)
	}
}

var errDeclined = errors.New("declined")

// try records which branch the handler takes after a step whose second run would succeed.
func (r mover) try(ctx context.Context, m move) error {
	options := worker.StepOptions{RepeatFailure: m.Repeats}
	_, err := worker.StepWith(ctx, m.Name, options, func(context.Context) (string, error) {
		return "", r.record(triedBody, m.Name, func() (_ string, err error) {
			r.h.locked(func() {
				if !slices.ContainsFunc(r.story.calls, func(c namedCall) bool { return c.kind == triedBody && c.name == m.Name }) {
					err = errDeclined
				}
			})
			return "", err
		})
	})
	if err != nil && !errors.Is(err, errDeclined) {
		return err
	}
	if err = r.record(tryStep, m.Name, func() (string, error) { return "", err }); err == nil {
		return nil
	}
	_, err = worker.Step(ctx, m.Name+"/undo", func(ctx context.Context) (string, error) {
		return "", r.record(undoBody, m.Name, func() (string, error) {
			sleep(ctx, m.Takes)
			return "", ctx.Err()
		})
	})
	if err != nil {
		return err
	}
	hasTimeout := func(m move) bool { return m.Kind == receive || m.Kind == timedCall }
	if slices.ContainsFunc(r.story.script.Moves, hasTimeout) { // its end may wake the task before a new time
		return worker.Sleep(ctx, m.Name+"/nap", time.Second)
	}
	return worker.Sleep(ctx, m.Name+"~retry/1", time.Second) // a step's backoff, which the operator may move
}

// stepBody returns a value that no other attempt would, which is also its output.
func (r mover) stepBody(ctx context.Context, m move) (string, error) {
	value := fmt.Sprintf("%s@%d;", m.Name, r.attempt)
	return value, r.record(stepBody, m.Name, func() (string, error) {
		switch {
		case !sleep(ctx, m.Takes):
			return "", ctx.Err()
		case r.attempt <= r.story.script.Retries:
			if r.story.script.Items > 0 {
				_ = worker.Emit(ctx, []byte(value)) // the step fails anyway
			}
			return "", worker.Retry(errors.New("the step has failed"), 0)
		case r.story.script.Items > 0:
			return value, worker.Emit(ctx, []byte(value))
		}
		return value, nil
	})
}

// turnPages counts to three, from the last checkpoint.
func (r mover) turnPages(ctx context.Context, m move) error {
	var page int
	err := r.record(readCursor, m.Name, func() (_ string, err error) {
		page, err = worker.Saved[int](ctx, m.Name)
		return strconv.Itoa(page), err
	})
	for err == nil && page < 3 {
		if page++; !sleep(ctx, m.Takes/3) {
			return ctx.Err()
		}
		err = r.record(checkpoint, m.Name, func() (string, error) { return strconv.Itoa(page), worker.Checkpoint(ctx, m.Name, page) })
	}
	return err
}

func (r mover) useChildren(ctx context.Context, m move) error {
	var tasks []worker.ChildTask
	for i, model := range m.children {
		tasks = append(tasks, r.h.starting(r.story, fmt.Sprintf("%s/%d", m.Name, i), model))
	}
	if m.Kind == callChild {
		return r.result(m.Name+"/0", func() ([]byte, error) { return worker.Call(ctx, m.Name+"/0", tasks[0]) })
	}
	children, err := worker.StartAll(ctx, m.Name, tasks)
	if r.h.acknowledge(r.story, children); err != nil || m.Kind == abandon || m.Kind == detach {
		return err
	}
	if m.Kind == waitAll {
		_, err = worker.WaitAll(ctx, children...)
	} else {
		err = r.record(waitAny, m.Name, func() (string, error) {
			winner, err := worker.WaitAny(ctx, m.Name, children...)
			children = []worker.Child{winner}
			return winner.Name, err
		})
	}
	for _, c := range children {
		if err == nil {
			err = r.result(c.Name, func() ([]byte, error) { return c.Result(ctx) })
		}
	}
	return err
}

func (r mover) result(name string, wait func() ([]byte, error)) error {
	return r.record(childResult, name, func() (string, error) {
		result, err := wait()
		return string(result), err
	})
}

// record makes a call, and adds it to the story.
func (r mover) record(kind moveKind, name string, call func() (string, error)) error {
	c := namedCall{kind: kind, name: name, attempt: r.attempt}
	c.span = r.h.during(func() { c.value, c.err = call() })
	r.h.locked(func() {
		r.story.calls = append(r.story.calls, c)
		r.h.counts["run: "+string(kind)]++
	})
	return c.err
}
