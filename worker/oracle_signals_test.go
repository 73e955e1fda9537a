package worker_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"reparto/client"
	"reparto/worker"
)

// timed makes the calls of a node that has a timeout or tries, and returns its decision.
func (p *pass) timed(ctx context.Context, n *node, seen choices, child worker.ChildTask) (choice string, err error) {
	limited := worker.WithWaitTimeout(ctx, []time.Duration{0, 15, 30, 2000}[n.errorForm]*time.Millisecond)
	switch n.kind {
	case "tries":
		backoff := []time.Duration{5 * time.Millisecond, 2 * time.Second}[n.errorForm%2]
		options := worker.StepOptions{Attempts: 2 + n.errorForm/2, Backoff: backoff, Timeout: 35 * time.Millisecond}
		choice, err = p.stepWith(ctx, n, seen, options)
		if errors.Is(err, worker.ErrStepTimeout) {
			return "timed out", nil
		}
	case "patient":
		if _, err = worker.Call(limited, n.name, child); errors.Is(err, worker.ErrWaitTimeout) {
			choice = "asked again"
			_, err = worker.Call(limited, n.name, child)
		}
	case "hurried":
		choice, err = p.children(limited, &node{kind: []string{"any", "list"}[n.fails%2], name: n.name})
	case "receive":
		if n.fails == 0 {
			limited = ctx
		}
		if n.errorForm%2 == 0 {
			choice, err = worker.ReceiveJSON[string](limited, n.name, "message")
		} else {
			var signal worker.Signal
			signal, err = worker.ReceiveAny(limited, n.name, "other", "message")
			choice = signal.ID
		}
		if err == nil {
			p.trial.took(n.name, choice)
		}
	}
	if errors.Is(err, worker.ErrWaitTimeout) {
		return "timed out", nil
	}
	return choice, err
}

// closeInbox is the last call of each handler.
func (p *pass) closeInbox(ctx context.Context, n *node) (string, error) {
	unread, err := worker.CloseInbox(ctx, n.name)
	for _, s := range unread {
		p.trial.took(n.name, s.ID)
	}
	return fmt.Sprint(len(unread), " unread"), err
}

// took notes that the handler has got a signal under a name.
func (t *trial) took(name, id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if other := t.taken[id]; other != "" && other != name {
		t.faults = append(t.faults, fmt.Sprintf("both %s and %s have got the signal %s", other, name, id))
	}
	t.taken[id] = name
}

// send sends signals whose values are their IDs until one is refused, and returns those that are acknowledged.
func (t *trial) send(ctx context.Context, s *site) (ids []string) {
	const most = 100
	for len(ids) < most {
		time.Sleep(time.Duration(len(ids)) * 150 * time.Millisecond)
		id := fmt.Sprint("s", len(ids))
		if _, err := s.SendJSON(ctx, "run", client.Signal{Name: "message", ID: id}, id); err != nil {
			break
		}
		ids = append(ids, id)
	}
	return ids
}

// judgeSignals checks that a run with a result has taken each acknowledged signal, in their order.
func (t *trial) judgeSignals(s *site, sent []string) {
	info, err := s.Get(s.Context(), "run", client.WithSteps())
	s.ok(err)
	var stored []string
	last := 0
	for _, signal := range info.Signals {
		stored = append(stored, signal.ID)
		at := slices.IndexFunc(info.Steps, func(step client.Step) bool { return step.Name == signal.TakenBy })
		if name := t.taken[signal.ID]; at < last || name != "" && name != signal.TakenBy {
			t.report("the signal %s is out of order or unread: %q took it, and %q got it", signal.ID, signal.TakenBy, name)
		}
		last = at
	}
	if (info.BegunAgain == 1) != (t.earlier != nil) {
		t.report("the task has begun again %d times", info.BegunAgain)
	}
	if t.earlier != nil { // it has deleted those that it had got before
		sent = slices.DeleteFunc(sent, func(id string) bool { return t.taken[id] != "" && !slices.Contains(stored, id) })
	}
	if !slices.Equal(stored, sent) {
		t.report("the task has the signals %v, and %v were acknowledged", stored, sent)
	}
}

func (t *trial) cleanUp(_ context.Context, task worker.Task) ([]byte, error) {
	t.locked(func() { t.cleanUps = append(t.cleanUps, task.ID) })
	return nil, nil
}
