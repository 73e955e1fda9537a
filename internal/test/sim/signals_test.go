package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/worker"
)

// The moves of the feature signals.
const (
	receive    moveKind = "receive"
	closeInbox moveKind = "close the inbox"
	onAbort    moveKind = "on abort"
	timedCall  moveKind = "call with a timeout"
	// largeSteps saves more than fits into a small message.
	largeSteps moveKind = "large steps"
)

const (
	message  = "message" // the name of all signals
	timedOut = "timeout" // the value of a call whose timeout has passed
	// padding makes three values exceed the smallest limit on payloads.
	padding = 1500
)

// A signalling is a call that sends a signal. No two have the same text, which is also the signal's ID.
type signalling struct {
	span
	text string
	err  error
	// conflictAcked says that a later call with this ID and another value has succeeded too.
	conflictAcked bool
}

func (c *signalling) acked() bool { return c.to != never && c.err == nil }

func (c *signalling) String() string { return fmt.Sprintf("%v send %q: %v", c.span, c.text, c.err) }

// addSignalMoves mixes the moves of the feature signals into a script.
func (b *batch) addSignalMoves(s *story) {
	d := b.dice
	for i := range 1 + d.IntN(4) {
		m := move{Name: fmt.Sprint("s", i), Takes: d.between(time.Second, 12*time.Second), Catches: true}
		m.Kind = pick(d, receive, receive, receive, onAbort, timedCall, largeSteps)
		if m.Kind == onAbort || m.Kind == timedCall {
			child := b.newChild(m.Kind, 0)
			if m.Kind == onAbort {
				child.detached, child.cleanUp = true, true
				child.task.Function, child.task.Manual = plain, false
			}
			m.children = []*story{child}
		}
		s.script.Moves = slices.Insert(s.script.Moves, d.IntN(len(s.script.Moves)+1), m)
	}
	if d.chance(40) {
		s.script.Moves = append(s.script.Moves, move{Kind: closeInbox, Name: "end"})
	}
}

func (s *story) takesSignals() bool {
	return slices.ContainsFunc(s.script.Moves, func(m move) bool { return m.Kind == receive || m.Kind == closeInbox })
}

func pad(text string) []byte { return []byte(text + strings.Repeat(" ", padding)) }

// unpad returns a text that no check expects if the value is not whole.
func unpad(value []byte) string {
	text, whole := strings.CutSuffix(string(value), strings.Repeat(" ", padding))
	if !whole {
		return "a part of " + text
	}
	return text
}

func (r mover) makeSignalMove(ctx context.Context, m move) error {
	switch m.Kind {
	case receive:
		return r.record(receive, m.Name, func() (string, error) {
			value, err := worker.Receive(worker.WithWaitTimeout(ctx, m.Takes), m.Name, message)
			if errors.Is(err, worker.ErrWaitTimeout) {
				return timedOut, nil
			}
			return unpad(value), err
		})
	case closeInbox:
		return r.record(closeInbox, m.Name, func() (string, error) {
			unread, err := worker.CloseInbox(ctx, m.Name)
			var texts []string
			for _, s := range unread {
				texts = append(texts, unpad(s.Value))
			}
			return strings.Join(texts, ","), err
		})
	case onAbort:
		child := r.h.starting(r.story, m.Name, m.children[0])
		return r.record(onAbort, m.Name, func() (string, error) { return "", worker.OnAbort(ctx, m.Name, child) })
	case timedCall:
		return r.callWithTimeout(ctx, m)
	default:
		return r.saveLargeSteps(ctx, m)
	}
}

// callWithTimeout acts on the outcome of the wait, by a step.
func (r mover) callWithTimeout(ctx context.Context, m move) error {
	child := r.h.starting(r.story, m.Name, m.children[0])
	_, err := worker.Call(worker.WithWaitTimeout(ctx, m.Takes), m.Name, child)
	if err != nil && !errors.Is(err, worker.ErrWaitTimeout) {
		return err
	}
	decision := fmt.Sprint("timed out: ", err != nil)
	saved, err := worker.Step(ctx, m.Name+"/acted", func(context.Context) (string, error) { return decision, nil })
	return r.record(timedCall, m.Name, func() (string, error) { return fmt.Sprint(saved == decision), err })
}

func (r mover) saveLargeSteps(ctx context.Context, m move) error {
	for i := range 3 {
		m := move{Kind: step, Name: fmt.Sprintf("%s.%d", m.Name, i)}
		err := r.record(step, m.Name, func() (string, error) {
			value, err := worker.Step(ctx, m.Name, func(ctx context.Context) (string, error) {
				value, err := r.stepBody(ctx, m)
				return string(pad(value)), err
			})
			return unpad([]byte(value)), err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// sendSignals plays two people who write to the same runs at about the same time, until ctx ends.
func (w *world) sendSignals(ctx context.Context) {
	const mostSignals = 6
	d := diceOf(w.plan.Seed, "signals")
	people := []*client.Client{w.dial("first sender", "ops", anyBalancer), w.dial("second sender", "ops", anyBalancer)}
	var calls sync.WaitGroup
	defer calls.Wait()
	for sleep(ctx, d.between(0, 3*time.Second)) {
		var runs []*story
		w.history.locked(func() {
			for _, s := range w.history.stories {
				if s.id != "" && s.acked && s.takesSignals() && len(s.signals) < mostSignals {
					runs = append(runs, s)
				}
			}
		})
		for _, s := range runs {
			for _, person := range people {
				if d.chance(25) {
					calls.Go(func() { w.sendSignal(person, s) })
				}
			}
		}
	}
}

func (w *world) sendSignal(c *client.Client, s *story) {
	h, call := w.history, &signalling{}
	h.locked(func() {
		call.span, call.text = span{h.now(), never}, fmt.Sprint("signal", len(s.signals))
		s.signals = append(s.signals, call)
	})
	ctx, cancel := context.WithTimeout(w.ctx, time.Minute)
	defer cancel()
	_, err := c.Send(ctx, s.id, client.Signal{Name: message, ID: call.text, Value: pad(call.text)})
	h.locked(func() {
		call.to, call.err = h.now(), err
		h.counts["send: "+reasonOf(err)]++
	})
	if err == nil {
		w.acknowledged(actionAcknowledged, s.id)
		_, err = c.Send(ctx, s.id, client.Signal{Name: message, ID: call.text, Value: pad("another value")})
		h.locked(func() { call.conflictAcked = err == nil })
	}
}

// readInbox records the signals that a finished task shows.
func (w *world) readInbox(s *story) bool {
	if len(s.signals) == 0 {
		return true
	}
	info, err := w.operator.Get(w.ctx, s.id, client.WithSteps())
	w.history.locked(func() { s.inbox, s.inboxRead = info.Signals, err == nil })
	return err == nil || reasonOf(err) == string(reason.TaskNotFound)
}

// retryFromAName retries a run from any of its steps.
func (w *world) retryFromAName(ctx context.Context, s *story, d dice) (client.TaskInfo, *client.Dependents, error) {
	info, err := w.operator.Get(ctx, s.id, client.WithSteps())
	if err != nil || len(info.Steps) == 0 {
		return info, nil, errors.Join(err, errors.New("the run has no step to retry from"))
	}
	at := d.IntN(len(info.Steps))
	from := info.Steps[at].Name
	w.history.locked(func() { s.rewinds = append(s.rewinds, rewind{w.history.now(), from, info.Steps[:at]}) })
	info, left, err := w.retryWith(ctx, s, client.RetryOptions{From: from})
	w.history.locked(func() { w.history.counts["retry from a name: "+reasonOf(err)]++ })
	return info, left, err
}

// A rewind is a call for a retry from a name, which may have had its effect.
type rewind struct {
	at   moment
	from string
	kept []client.Step
}
