package godriver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"reparto/internal/cli/conformance/script"
	"reparto/worker"
)

// run is the action run of one handler.
type run struct {
	driver   *driver
	task     string
	children map[string]worker.Child
}

func (d *driver) runCalls(ctx context.Context, task string, calls []script.Action) ([]byte, error) {
	r := run{d, task, map[string]worker.Child{}}
	yields := make([]string, len(calls))
	for i, c := range calls {
		var err error
		if yields[i], err = r.call(ctx, c); err != nil && c.Swallow {
			yields[i] = "swallowed"
		} else if err != nil {
			return nil, err
		}
	}
	return []byte(strings.Join(yields, ",")), nil
}

func (r run) call(ctx context.Context, c script.Action) (string, error) {
	switch c.Do {
	case "step":
		return worker.Step(ctx, c.Name, func(context.Context) (string, error) {
			r.driver.emit(script.Event{Ev: "step", Task: r.task, Text: c.Name})
			if c.Reason != "" {
				return "", worker.Fail(c.Reason, errors.New("the step "+c.Name+" has failed"))
			}
			return c.Value, nil
		})
	case "checkpoint":
		return "-", worker.Checkpoint(ctx, c.Name, c.Value)
	case "saved":
		value, err := worker.Saved[string](ctx, c.Name)
		return cmp.Or(value, "-"), err
	case "sleep":
		return "-", worker.Sleep(ctx, c.Name, duration(c.AfterMs))
	case "start":
		child, err := worker.Start(ctx, c.Name, worker.ChildTask{Function: "exam.child", Payload: []byte(c.Value)})
		r.children[c.Name] = child
		return child.ID, err
	case "result":
		result, err := r.children[c.Name].Result(ctx)
		return string(result), err
	case "wait_any":
		winner, err := worker.WaitAny(ctx, c.Name, slices.SortedFunc(maps.Values(r.children), byName)...)
		return winner.ID, err
	}
	return "", fmt.Errorf("unknown call %q", c.Do)
}

func byName(a, b worker.Child) int { return strings.Compare(a.Name, b.Name) }
