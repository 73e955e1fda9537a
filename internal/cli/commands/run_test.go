package commands

import (
	"context"
	"errors"
	"testing"

	"reparto/internal/cli"
	"reparto/worker"
)

// The same line again goes on waiting for the same task.
func TestRun_SameLineAgain_GoesOnWaiting(t *testing.T) {
	release, runs := make(chan struct{}), make(chan struct{}, 9)
	b := startBalancer(t, worker.Handlers{
		"slow": func(ctx context.Context, task worker.Task) ([]byte, error) {
			runs <- struct{}{}
			select {
			case <-release:
				return task.Payload, nil
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		},
		"bad": func(context.Context, worker.Task) ([]byte, error) { return nil, errors.New("no good") },
	})
	b.want(t, cli.Failed, `client run: no outcome after 100ms; to go on waiting, run the same line again with --id order-8\n`, "run", "--id", "order-8", "--wait", "100ms", "slow", "1,2")
	close(release)
	for range 2 {
		b.want(t, cli.OK, `1,2\n`, "run", "--id", "order-8", "--wait", "1m", "slow", "1,2")
	}
	if n := len(runs); n != 1 {
		t.Errorf("the task ran %d times", n)
	}
	b.want(t, cli.OK, `3\n`, "run", "sum", "1,2")
	b.want(t, cli.Failed, `ERROR: no good\n`, "run", "bad", "x")
	b.want(t, cli.Usage, `.*there are 2 payloads.*`, "run", "sum", "1", "2")
	b.want(t, cli.Failed, `.*in use.*`, "run", "--id", "order-8", "slow", "other")

	b.want(t, cli.OK, `order-8 SUCCEEDED: 1,2\n`, "watch", "order-8")
	b.want(t, cli.Failed, `order-8 SUCCEEDED: 1,2\nmissing does not exist\n`, "watch", "order-8", "missing")
	b.want(t, cli.OK, `\{"seq":\d+,"task":\{"task_id":"order-8",.*\n`, "watch", "--output", "json", "order-8")
}
