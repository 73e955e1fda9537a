// Package functions holds functions that a worker can run without code of its own: Sum,
// Echo and Sleep, and Exec, which runs any command.
//
// Each is a worker.Handler:
//
//	h := functions.BuiltIn()
//	h["rev"] = functions.Exec("rev", functions.ExecOptions{})
//	err := worker.Run(ctx, conn, h, worker.Options{})
package functions

import (
	"context"
	"fmt"
	"strings"
	"time"

	"reparto/worker"
)

// BuiltIn returns the functions that every worker program offers, by name: echo, sleep
// and sum. The caller owns the map.
func BuiltIn() worker.Handlers {
	return worker.Handlers{"echo": Echo, "sleep": Sleep, "sum": Sum}
}

// badPayload marks err as the client's mistake. That does not count against the worker, and needs no stack and no line
// in the worker's log.
func badPayload(err error) error {
	return worker.WithStack(worker.Fatal(worker.Fail(reasonInvalidPayload, err)), "")
}

// Echo returns the payload unchanged.
func Echo(_ context.Context, t worker.Task) ([]byte, error) { return t.Payload, nil }

// Sleep waits for the duration in the payload, such as 250ms, 2s or 1m30s, and returns
// it in Go's format. If ctx ends first, Sleep returns ctx's error.
func Sleep(ctx context.Context, t worker.Task) ([]byte, error) {
	d, err := time.ParseDuration(strings.TrimSpace(string(t.Payload)))
	if err != nil || d < 0 {
		return nil, badPayload(fmt.Errorf("%s is not a time to sleep; give one such as 250ms, 2s or 1m30s", quote(string(t.Payload))))
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return []byte(d.String()), nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
