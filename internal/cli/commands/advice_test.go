package commands

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// These tests run the commands that messages about runs advise, and check their effects.

// provider acts once for each idempotency key.
type provider struct {
	effects sync.Map // their names, by key
	mended  atomic.Bool
}

func (p *provider) do(ctx context.Context, name string) error {
	return worker.Do(ctx, name, func(ctx context.Context) error { return p.act(ctx, name) })
}

// doOnceMended is do for a step that fails during the outage.
func (p *provider) doOnceMended(ctx context.Context, name string, o worker.StepOptions) error {
	return worker.DoWith(ctx, name, o, func(ctx context.Context) error {
		if !p.mended.Load() {
			return errors.New("503 from " + name)
		}
		return p.act(ctx, name)
	})
}

func (p *provider) act(ctx context.Context, name string) error {
	key, err := worker.StepKey(ctx)
	p.effects.Store(key, name)
	return err
}

func (p *provider) want(t *testing.T, want string) {
	t.Helper()
	var all []string
	for _, name := range p.effects.Range {
		all = append(all, fmt.Sprint(name))
	}
	slices.Sort(all)
	if got := strings.Join(all, ", "); got != want {
		t.Fatalf("got the effects %s, want %s", got, want)
	}
}

func (p *provider) order(ctx context.Context, _ worker.Task) ([]byte, error) {
	err := errors.Join(p.do(ctx, "charge"), worker.OnAbort(ctx, "undo", worker.ChildTask{Function: "release"}))
	if err := errors.Join(err, p.do(ctx, "reserve")); err != nil {
		return nil, err
	}
	return nil, p.doOnceMended(ctx, "ship it", worker.StepOptions{})
}

func calling(function string) worker.Handler {
	return func(ctx context.Context, _ worker.Task) ([]byte, error) {
		return worker.Call(ctx, "child", worker.ChildTask{Function: function})
	}
}

// failRun starts a balancer, lets the task t fail in this handler, and ends the outage.
func (p *provider) failRun(t *testing.T, main worker.Handler) *balancer {
	t.Helper()
	release := func(ctx context.Context, _ worker.Task) ([]byte, error) { return nil, p.do(ctx, "release") }
	b := startBalancer(t, worker.Handlers{"main": main, "order": p.order, "middle": calling("order"), "release": release})
	b.want(t, cli.Failed, `.*`, "enqueue", "--wait", "--id", "t", "main", "x")
	for _, id := range b.childrenOf(t, "release") {
		b.want(t, cli.OK, `.*`, "wait", id)
	}
	p.mended.Store(true)
	return b
}

// childrenOf returns the IDs of the children that have a function.
func (b *balancer) childrenOf(t *testing.T, function string) []string {
	t.Helper()
	listed := b.want(t, cli.OK, `.*`, "list", "--function", function, "--id-prefix", "t@", "--wide")
	return regexp.MustCompile(`(?m)^t@child-\S+`).FindAllString(listed, -1)
}

// advised runs a command whose output must match a pattern, and returns the arguments of each command that it advises.
func (b *balancer) advised(t *testing.T, pattern string, args ...string) (commands [][]string) {
	t.Helper()
	_, out, errs := b.asked(t, "", args...)
	for _, m := range regexp.MustCompile(`"reparto ([^"]+)"`).FindAllStringSubmatch(out+errs, -1) {
		var words []string
		for _, word := range regexp.MustCompile(`'[^']*'|\S+`).FindAllString(m[1], -1) {
			words = append(words, strings.Trim(word, "'"))
		}
		commands = append(commands, words)
	}
	if len(commands) == 0 || !regexp.MustCompile(pattern).MatchString(out+errs) {
		t.Fatalf("client %v: got %s%s\nwant a command, and %s", args, out, errs, pattern)
	}
	return commands
}

func TestAdvice_RunWithACleanUp_NamesTheNewKeys(t *testing.T) {
	for i, c := range []struct{ keys, effects string }{
		{"ship it", "charge, release, reserve, ship it"},
		{"reserve, ship it", "charge, release, reserve, reserve, ship it"},
	} {
		p := &provider{}
		b := p.failRun(t, p.order)
		command := b.advised(t, `; new keys: `+c.keys+`\).*idempotency`, "retry", "t")[i]
		b.want(t, cli.OK, `.*new idempotency keys[^:]*: `+c.keys+`\n.*`, command...)
		b.want(t, cli.OK, `\n`, "wait", "t")
		p.want(t, c.effects)
	}
}

func TestAdvice_GrandchildWithACleanUp_RepairsTheRun(t *testing.T) {
	p := &provider{}
	b := p.failRun(t, calling("middle"))
	b.want(t, cli.OK, `.*`, "retry", "t")
	command := b.advised(t, `new keys`, "wait", "t")[0]
	b.want(t, cli.Failed, `.*saved nothing under.*`, "retry", command[1], "--from", "misspelt")
	b.want(t, cli.OK, `t FAILED.*`, "explain", "t")
	b.want(t, cli.OK, `.*its ancestors: t@child\S+, t\n.*`, command...)
	b.want(t, cli.OK, `\n`, "wait", "t")
	p.want(t, "charge, release, reserve, ship it")
}

func TestAdvice_ParentHasACleanUpToo_RetriesTheParent(t *testing.T) {
	p := &provider{}
	b := p.failRun(t, func(ctx context.Context, task worker.Task) ([]byte, error) {
		if err := worker.OnAbort(ctx, "undo", worker.ChildTask{Function: "release"}); err != nil {
			return nil, err
		}
		return calling("order")(ctx, task)
	})
	command := b.advised(t, `new keys: child`, "retry", b.childrenOf(t, "order")[0], "--from", "reserve")[0]
	b.want(t, cli.OK, `t .*`, command...)
	b.want(t, cli.OK, `\n`, "wait", "t")
	p.want(t, "charge, charge, release, release, reserve, reserve, ship it")
}

func TestAdvice_FallbackOfAChildHasFailed_KeepsTheChildFailed(t *testing.T) {
	for from, effects := range map[string]string{
		"":      "charge, fallback, release, reserve",
		"child": "charge, charge, release, reserve, reserve, ship it",
	} {
		p := &provider{}
		b := p.failRun(t, func(ctx context.Context, task worker.Task) ([]byte, error) {
			_, err := calling("order")(ctx, task)
			if _, failed := errors.AsType[*worker.ChildError](err); failed {
				return nil, p.doOnceMended(ctx, "fallback", worker.StepOptions{})
			}
			return nil, err
		})
		b.want(t, cli.Failed, `.*has gone on without it.*`, "retry", b.childrenOf(t, "order")[0], "--from", "reserve")
		if from == "" {
			b.want(t, cli.OK, `.*keeps the failures of these children[^:]*: child\n[^\n]*clean-ups that have run[^\n]*\nif the task fails again.*`, "retry", "t")
		} else {
			b.want(t, cli.OK, `.*`, "retry", "t", "--from", from)
		}
		b.want(t, cli.OK, `\n`, "wait", "t")
		p.want(t, effects)
	}
}

func TestAdvice_EndsWithAKeptFailure_RepeatsTheStep(t *testing.T) {
	for _, c := range []struct {
		cleansUp            bool
		asked, says, result string
	}{
		{false, "get t", "ended with the kept failure of pay.*more tries", "pay, report"},
		{false, "wait t", "kept failure", "pay, report"},
		{false, "retry t --repeat report", "idempotency", "pay, report, report"},
		{true, "explain t", "undone: report.*idempotency", "pay, release, report"},
		{true, "retry t", "new keys: report, pay", "pay, release, report"},
	} {
		p := &provider{}
		b := p.failRun(t, func(ctx context.Context, _ worker.Task) (_ []byte, err error) {
			if c.cleansUp {
				err = worker.OnAbort(ctx, "undo", worker.ChildTask{Function: "release"})
			}
			return nil, errors.Join(err, p.doOnceMended(ctx, "pay", worker.StepOptions{Decision: true}), p.do(ctx, "report"))
		})
		b.want(t, cli.OK, `.*`, b.advised(t, c.says, strings.Fields(c.asked)...)[0]...)
		b.want(t, cli.OK, `\n`, "wait", "t")
		p.want(t, c.result)
	}
}

func TestAdvice_SignalsAndAFailedCleanUp_FinishTheRun(t *testing.T) {
	p := &provider{}
	b := startBalancer(t, worker.Handlers{
		"main": func(ctx context.Context, _ worker.Task) ([]byte, error) {
			if err := worker.OnAbort(ctx, "undo", worker.ChildTask{Function: "release"}); err != nil {
				return nil, err
			}
			n, err := worker.ReceiveJSON[int](ctx, "amount", "number")
			return fmt.Append(nil, n), err
		},
		"release": func(ctx context.Context, _ worker.Task) ([]byte, error) {
			return nil, p.doOnceMended(ctx, "release", worker.StepOptions{})
		},
	})
	b.want(t, cli.OK, `t\n`, "enqueue", "--id", "t", "main", "x")
	b.awaitScheduled(t)
	b.want(t, cli.OK, `.*`, b.advised(t, `VALUE`, "explain", "t")[0]...) // which is no number
	cleanUp := b.childrenOf(t, "release")[0]
	b.want(t, cli.Failed, `.*`, "wait", cleanUp)
	p.mended.Store(true)
	commands := b.advised(t, `--drop-signal.*Its clean-up`, "explain", "t")
	b.want(t, cli.OK, `.*`, commands[1]...)
	b.want(t, cli.OK, `\n`, "wait", cleanUp)
	b.want(t, cli.OK, `.*`, commands[0]...)
	b.want(t, cli.OK, `.*`, "send", "t", "number", "7")
	b.want(t, cli.OK, `7\n`, "wait", "t")
	p.want(t, "release")
}

func (b *balancer) awaitScheduled(t *testing.T) {
	t.Helper()
	testkit.Eventually(t, "the task t waits", func() bool {
		return strings.HasPrefix(b.want(t, cli.OK, `.*`, "explain", "t"), "t SCHEDULED")
	})
}

func TestStepBackoff_EachView_HasTheErrorUntilRunNow(t *testing.T) {
	p := &provider{}
	b := startBalancer(t, worker.Handlers{"main": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		return nil, p.doOnceMended(ctx, "charge", worker.StepOptions{Attempts: 2, Backoff: time.Hour})
	}})
	b.want(t, cli.OK, `t\n`, "enqueue", "--id", "t", "main", "x")
	b.awaitScheduled(t)
	for _, view := range []string{"get t", "explain t", "tree t", "list"} {
		b.want(t, cli.OK, `.*503 from charge.*`, strings.Fields(view)...)
	}
	p.mended.Store(true)
	b.want(t, cli.OK, `.*`, "run-now", "--all", "--function", "main", "--retries-only")
	b.want(t, cli.OK, `\n`, "wait", "t")
	p.want(t, "charge")
}
