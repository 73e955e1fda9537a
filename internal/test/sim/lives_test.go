package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"reparto/client"
	"reparto/worker"
)

var signalsOutlastLives = newCheck(signalsArrive, "a run that begins again takes each signal, and leaves nothing")

const cartCount, turnsInLife, cartTurns = 2, 2, 10

// A cart is a run that begins again after each turnsInLife signals. Its payload and its result list their IDs. It uses
// each name again, so a story could not tell its calls apart.
type cart struct {
	w    *world
	task client.DurableTask
	// keys has the turn of each key of a step, and the key of each turn.
	keys sync.Map
	// problem is the error of its user's latest call. The history's mutex guards it.
	problem error
}

// addCarts enqueues the carts while there is room, and starts their users.
func (w *world) addCarts() {
	for i := range cartCount {
		id := fmt.Sprint("cart", i)
		c := &cart{w: w, task: client.DurableTask{ID: id, Function: "cart", Payload: []byte("[]"), MaxAttempts: 50}}
		if w.plan.has(uniques) {
			c.task.Unique = id
		}
		w.history.locked(func() { w.history.carts = append(w.history.carts, c) })
		user := w.dial(id, "ops", anyBalancer)
		_, err := user.Enqueue(w.ctx, c.task)
		if err != nil {
			w.findings.report(harness, nil, "enqueue %s: %v", id, err)
		}
		w.processes.Go(func() { c.shop(user) })
	}
}

// cartHandlers returns those of one life of a worker. They record their attempts, which take slots from other tasks.
func (w *world) cartHandlers(l *life) worker.Handlers {
	h := w.history
	handle := func(ctx context.Context, t worker.Task) ([]byte, error) {
		if l.isDead() {
			return nil, errKilled
		}
		a, _, _ := h.started(t, l.name)
		defer h.locked(func() { a.to = h.now() })
		switch t.Function {
		case "cart":
			return h.cart(t.ID).live(ctx, t)
		case "never":
			w.findings.report(cleanUpsRun, nil, "%s has run, although its parent must not fail", t.ID)
		}
		return t.Payload, nil
	}
	return worker.Handlers{"cart": handle, "echo": handle, "never": handle}
}

func (h *history) cart(id string) *cart {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.carts[slices.IndexFunc(h.carts, func(c *cart) bool { return c.task.ID == id })]
}

func (c *cart) live(ctx context.Context, t worker.Task) ([]byte, error) {
	var got []string
	// Return a refusal at once. After a further call it would be a kept failure, which each retry gets again.
	if _, err := worker.Start(ctx, "left", worker.ChildTask{Function: "never", Delay: reminderDelay / 3}); err != nil {
		return nil, err
	}
	if err := worker.OnAbort(ctx, "undo", worker.ChildTask{Function: "never"}); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(t.Payload, &got); err != nil {
		return nil, err
	}
	for turn := range turnsInLife {
		signal, err := worker.ReceiveAny(ctx, fmt.Sprint("next/", turn), "add", "remove", "end")
		if err != nil || signal.Name == "end" {
			return fmt.Append(nil, got), err
		}
		if _, err := worker.Step(ctx, fmt.Sprint("key/", turn), c.checkKey(t.ID+signal.ID)); err != nil {
			return nil, err
		}
		child := worker.ChildTask{Function: "echo", Payload: signal.Value}
		echo, err := worker.Call(ctx, fmt.Sprint("echo/", turn), child)
		if err != nil {
			return nil, err
		}
		got = append(got, string(echo))
	}
	return nil, worker.BeginAgainJSON(ctx, got)
}

// checkKey returns the function of a step, whose key must belong to this turn alone, and stay the same.
func (c *cart) checkKey(turn string) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		key, err := worker.StepKey(ctx)
		for from, to := range map[string]string{key: turn, turn: key} {
			if first, _ := c.keys.LoadOrStore(from, to); first != to {
				c.w.findings.report(savedOnce, nil, "%s belongs to both %s and %s", from, first, to)
			}
		}
		return key, err
	}
}

// insist repeats a call until it succeeds, or the world ends.
func (c *cart) insist(call func(context.Context) error) {
	for {
		ctx, cancel := context.WithTimeout(c.w.ctx, time.Minute)
		err := call(ctx)
		cancel()
		c.w.history.locked(func() { c.problem = err })
		if err == nil || !sleep(c.w.ctx, 5*time.Second) {
			return
		}
	}
}

// cartItems returns the IDs of the signals that each cart gets before its end.
func cartItems() (all []string) {
	for turn := range cartTurns {
		all = append(all, fmt.Sprint("s", turn))
	}
	return all
}

// shop sends the cart its signals, and some of them again much later.
func (c *cart) shop(user *client.Client) {
	id := c.task.ID
	d := diceOf(c.w.plan.Seed, id)
	send := func(s client.Signal) {
		c.insist(func(ctx context.Context) error {
			_, err := user.Send(ctx, id, s)
			return err
		})
	}
	var sent []client.Signal
	for _, item := range cartItems() {
		sleep(c.w.ctx, pick(d, 0, 2*c.w.plan.FaultTime/cartTurns))
		s := client.Signal{Name: pick(d, "add", "remove"), ID: item, Value: []byte(item)}
		sent = append(sent, s)
		send(s)
		send(pick(d, sent...))
	}
	c.insist(func(ctx context.Context) error { return hasOnlyItsLastLife(ctx, user, id) })
	if c.task.Unique != "" {
		c.insist(func(ctx context.Context) error { return c.checkKeepsValue(ctx, user) })
	}
	send(client.Signal{Name: "end", ID: "end"})
}

// checkKeepsValue: a run holds its unique value through all its lives. The error is that of the call.
func (c *cart) checkKeepsValue(ctx context.Context, user *client.Client) error {
	duplicate := c.task
	duplicate.ID, duplicate.Delay = c.task.ID+"-duplicate", reminderDelay
	original, err := user.Enqueue(ctx, duplicate)
	if err == nil && original != c.task.ID {
		c.w.findings.report(oneOriginal, nil, "%s has begun again, and its duplicate is stored", c.task.ID)
	}
	return err
}

// hasOnlyItsLastLife returns an error unless a cart has begun each life once, and nothing is left of the earlier ones.
func hasOnlyItsLastLife(ctx context.Context, user *client.Client, id string) error {
	info, err := user.Get(ctx, id, client.WithSteps())
	if err != nil {
		return err
	}
	children, _, err := user.ListPage(ctx, client.Filter{ParentID: new(id)}, client.PageOptions{Size: 1000})
	open := slices.DeleteFunc(children, func(t client.TaskInfo) bool { return !t.Finished.IsZero() })
	if info.BegunAgain != cartTurns/turnsInLife || len(info.Steps)+len(info.Signals) > 0 || len(open) != 2 {
		return errors.Join(err, info.Err,
			fmt.Errorf("%s is %v after %d lives, with %d steps, %d signals and %d open children",
				id, info.State, info.BegunAgain, len(info.Steps), len(info.Signals), len(open)))
	}
	return err
}

// checkCarts: each cart ends with all its signals, in their order.
func (f *findings) checkCarts() {
	for _, c := range f.history.carts {
		var result []byte
		for _, v := range f.history.versionsOf(c.task.ID) {
			if v.state.Terminal() {
				result = v.outcome.Result
			}
		}
		if f.judges(signalsOutlastLives, false) && string(result) != fmt.Sprint(cartItems()) {
			about := f.history.storiesOf(c.task.ID)
			f.report(signalsArrive, about, "%s has the result %q; its user got: %v", c.task.ID, result, c.problem)
		}
	}
}
