package sim

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

var lifeSeeds = flag.Uint64("sim.lives", 0, "how many seeds the runs that begin again get (default: a few)")

// A cart is a run that begins again after each turnsInLife signals. Its payload and its result list their IDs.
const cartCount, turnsInLife, cartTurns = 3, 2, 20

// carts is a load of such runs. They use each name again, so the stories of a world could not tell their calls apart.
type carts struct {
	*testing.T
	// keys has the turn of each key of a step, and the key of each turn.
	keys sync.Map
}

func (c *carts) handlers() worker.Handlers {
	return worker.Handlers{
		"cart": c.live,
		"echo": func(_ context.Context, t worker.Task) ([]byte, error) { return t.Payload, nil },
		"never": func(_ context.Context, t worker.Task) ([]byte, error) {
			c.Errorf("%s has run, although its parent has not failed", t.ID)
			return nil, nil
		},
	}
}

func (c *carts) live(ctx context.Context, t worker.Task) ([]byte, error) {
	var got []string
	_, err := worker.Start(ctx, "left", worker.ChildTask{Function: "never", Delay: abandonedDelay})
	err = errors.Join(err, worker.OnAbort(ctx, "undo", worker.ChildTask{Function: "never"}))
	if err = errors.Join(err, json.Unmarshal(t.Payload, &got)); err != nil {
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
func (c *carts) checkKey(turn string) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		key, err := worker.StepKey(ctx)
		for from, to := range map[string]string{key: turn, turn: key} {
			if first, _ := c.keys.LoadOrStore(from, to); first != to {
				c.Errorf("%s belongs to both %s and %s", from, first, to)
			}
		}
		return key, err
	}
}

// insist repeats a call until it succeeds.
func (c *carts) insist(w *world, call func(context.Context) error) {
	var err error
	for began := time.Now(); time.Since(began) < 2*stallLimit && !c.Failed(); sleep(w.ctx, 2*time.Second) {
		ctx, cancel := context.WithTimeout(w.ctx, time.Minute)
		err = call(ctx)
		if cancel(); err == nil {
			return
		}
	}
	if err != nil {
		c.Errorf("%v\n%v", err, w.plan)
	}
}

// shop sends a cart its signals, and some of them again much later.
func (c *carts) shop(w *world, id string) {
	d, user := diceOf(w.plan.Seed, id), w.dial(id, "ops", anyBalancer)
	send := func(s client.Signal) {
		c.insist(w, func(ctx context.Context) error {
			_, err := user.Send(ctx, id, s)
			return err
		})
	}
	c.insist(w, func(ctx context.Context) error {
		cart := client.DurableTask{ID: id, Function: "cart", Payload: []byte("[]"), MaxAttempts: 50}
		_, err := user.Enqueue(ctx, cart)
		return err
	})
	var sent []client.Signal
	var want []string
	for turn := range cartTurns {
		sleep(w.ctx, pick(d, 0, 2*loadTime/cartTurns))
		text := fmt.Sprint("s", turn)
		s := client.Signal{Name: pick(d, "add", "remove"), ID: text, Value: []byte(text)}
		sent, want = append(sent, s), append(want, text)
		send(s)
		send(pick(d, sent...))
	}
	c.insist(w, func(ctx context.Context) error { return hasOnlyItsLastLife(ctx, user, id) })
	send(client.Signal{Name: "end", ID: "end"})
	c.insist(w, func(ctx context.Context) error {
		out, err := user.Wait(ctx, id)
		if err == nil && string(out.Result) != fmt.Sprint(want) {
			c.Errorf("%s has got %s", id, out.Result)
		}
		return err
	})
}

// hasOnlyItsLastLife returns an error unless a cart has begun each life once, and nothing is left of the earlier ones.
func hasOnlyItsLastLife(ctx context.Context, user *client.Client, id string) error {
	info, err := user.Get(ctx, id, client.WithSteps())
	if err != nil {
		return err
	}
	children, _, err := user.ListPage(ctx, client.Filter{ParentID: id}, client.PageOptions{Size: 1000})
	open := slices.DeleteFunc(children, func(t client.TaskInfo) bool { return !t.Finished.IsZero() })
	if info.BegunAgain != cartTurns/turnsInLife || len(info.Steps)+len(info.Signals) > 0 || len(open) != 2 {
		return errors.Join(err, info.Err,
			fmt.Errorf("%s is %v after %d lives, with %d steps, %d signals and %d open children",
				id, info.State, info.BegunAgain, len(info.Steps), len(info.Signals), len(open)))
	}
	return err
}

func (c *carts) load(w *world) {
	var actors sync.WaitGroup
	actors.Go(func() { w.injectFaults(w.ctx) })
	for i := range cartCount {
		actors.Go(func() { c.shop(w, fmt.Sprint("cart", i)) })
	}
	actors.Wait()
	c.insist(w, func(context.Context) error {
		if held := w.held(); held != "" {
			return errors.New(held)
		}
		return nil
	})
}

func TestRunsThatBeginAgain_WithFaults_TakeEachSignalOnceAndLeaveNothing(t *testing.T) {
	testkit.Long(t)
	for seed := range max(*lifeSeeds, testkit.Scale[uint64](4, 12)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				c, p := &carts{T: t}, planOf(seed)
				p.Features, p.Faults, p.handlers = []feature{runs, signals}, allFaults, c.handlers()
				p.FaultTime, p.FaultsApart, p.Retention = loadTime, 8*time.Second, time.Hour
				f := inWorld(t.Context(), p, dir, c.load)
				for _, o := range f.broken {
					t.Error(f.tell(o))
				}
			})
		})
	}
}
