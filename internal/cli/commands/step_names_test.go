package commands

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// await repeats a command until its output has a text.
func (b *balancer) await(t *testing.T, text string, args ...string) {
	t.Helper()
	testkit.Eventually(t, strings.Join(args, " ")+" shows "+text, func() bool {
		_, out, _ := b.asked(t, "", args...)
		return strings.Contains(out, text)
	})
}

func done(context.Context) (bool, error) { return true, nil }

// undoesOrder fails in the step charge, and then undoes the step before it.
func undoesOrder(ctx context.Context, _ worker.Task) ([]byte, error) {
	if _, err := worker.Step(ctx, "reserve", done); err != nil {
		return nil, err
	}
	_, declined := worker.Step(ctx, "charge", func(context.Context) (bool, error) { return false, errors.New("declined") })
	if _, err := worker.Step(ctx, "release", done); err != nil {
		return nil, err
	}
	return nil, declined
}

func TestFailedStep_EachCommand_NamesIt(t *testing.T) {
	b := startBalancer(t, worker.Handlers{"order": undoesOrder})
	b.want(t, cli.OK, `.*`, "enqueue", "--id", "o", "order", "x")
	b.want(t, cli.Failed, `ERROR: [^\n]*declined\n.*o has failed in the step charge\n.*`, "wait", "o")
	b.want(t, cli.OK, `.*\nfailure +step charge: HANDLER_ERROR: .*`, "get", "o")
	b.want(t, cli.OK, `.*\norder +o +FAILED [^\n]* step charge: HANDLER_ERROR.*`, "tree", "o")
	b.want(t, cli.OK, `.*declined\) in the step charge;.*`, "explain", "o")
	for _, command := range []string{"get", "tree"} {
		b.want(t, cli.OK, `.*"failure":\{[^}]*"step":"charge".*`, command, "--output", "json", "o")
	}
	b.want(t, cli.OK, `o [A-Z]+\n.*o had failed in charge, [^\n]*: reserve, release\n.*--from.*`, "retry", "o")
	b.want(t, cli.Usage, `.*--from is empty.*`, "retry", "o", "--from", "")
	b.want(t, cli.Usage, `.*--from does not work with --all.*`, "retry", "--all", "--function", "order", "--from", "charge")
}

func TestRunningStep_SecondTry_IsShownWithItsOutputOnce(t *testing.T) {
	b := startBalancer(t, worker.Handlers{"chat": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		tries := 0
		twice := worker.StepOptions{Attempts: 2, Backoff: time.Millisecond}
		return worker.StepWith(ctx, "reply", twice, func(ctx context.Context) ([]byte, error) {
			tries++
			if err := worker.Emit(ctx, []byte("Your")); err != nil || tries == 1 {
				return nil, errors.New("overloaded")
			}
			<-ctx.Done()
			return nil, ctx.Err()
		})
	}})
	b.want(t, cli.OK, `.*`, "enqueue", "--id", "c", "chat", "x")
	b.await(t, "reply, try 2, after: overloaded", "get", "c")
	b.want(t, cli.OK, `.*step reply +RUNNING +try 2, after: overloaded\n`, "tree", "c")
	b.await(t, `"restarted":true,"step":"reply","restarted_step":"reply"`, "output", "--output", "json", "c")
	b.want(t, cli.OK, `Your\nYour\[the step reply runs again[^\n]*\n`, "output", "c")
	b.want(t, cli.OK, `.*`, "cancel", "c")
}
