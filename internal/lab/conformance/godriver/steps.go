package godriver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"reparto/internal/lab/conformance/script"
	"reparto/worker"
	"reparto/worker/typed"
)

// run is the action run of one handler.
type run struct {
	driver   *driver
	task     string
	released <-chan struct{}
	children map[string]worker.Child
	// tries counts the calls of each step's function.
	tries map[string]int
}

const childFunction = "exam.child"

func (d *driver) newRun(task string, released <-chan struct{}) run {
	return run{d, task, released, map[string]worker.Child{}, map[string]int{}}
}

func (r run) calls(ctx context.Context, calls []script.Action) ([]byte, error) {
	yields := make([]string, len(calls))
	for i, c := range calls {
		var err error
		switch yields[i], err = r.call(ctx, c); {
		case err == nil:
		case c.Swallow:
			yields[i] = "swallowed"
		case c.Catch && errors.Is(err, worker.ErrWaitTimeout):
			yields[i] = "timeout"
		case c.Catch && errors.Is(err, worker.ErrInvalidValue):
			yields[i] = "invalid"
		default:
			return nil, err
		}
	}
	return []byte(strings.Join(yields, ",")), nil
}

func (r run) call(ctx context.Context, c script.Action) (string, error) {
	switch c.Do {
	case "step":
		o := worker.StepOptions{Attempts: c.Attempts, Backoff: duration(c.BackoffMs), Timeout: duration(c.TimeoutMs)}
		return worker.StepWith(ctx, c.Name, o, func(ctx context.Context) (string, error) { return r.step(ctx, c) })
	case "emit":
		return "-", worker.Emit(ctx, []byte(c.Value))
	case "checkpoint":
		return "-", worker.Checkpoint(ctx, c.Name, c.Value)
	case "saved":
		value, err := worker.Saved[string](ctx, c.Name)
		return cmp.Or(value, "-"), err
	case "sleep":
		return "-", worker.Sleep(ctx, c.Name, duration(c.AfterMs))
	case "start":
		child, err := start(ctx, c)
		r.children[c.Name] = child
		return child.ID, err
	case "on_abort":
		return "-", worker.OnAbort(ctx, c.Name, childTask(c))
	case "begin_again":
		return "", worker.BeginAgain(ctx, []byte(c.Value))
	case "race":
		return r.race(ctx, c.Calls)
	case "close_inbox":
		unread, err := worker.CloseInbox(ctx, c.Name)
		var yields []string
		for _, s := range unread {
			yields = append(yields, fmt.Sprintf("%s/%s=%s", s.Name, s.ID, s.Value))
		}
		return strings.Join(yields, "+"), err
	}
	return r.wait(ctx, c)
}

// race yields the first of some calls to end, and cancels the others.
func (r run) race(ctx context.Context, calls []script.Action) (yield string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var branches sync.WaitGroup
	var first sync.Once
	for _, c := range calls {
		branches.Go(func() {
			value, failed := r.calls(ctx, []script.Action{c})
			first.Do(func() { yield, err = c.Name+":"+string(value), failed })
			cancel()
		})
	}
	branches.Wait()
	return yield, err
}

// wait makes the calls that take the timeout of a wait.
func (r run) wait(ctx context.Context, c script.Action) (string, error) {
	if c.TimeoutMs != 0 {
		ctx = worker.WithWaitTimeout(ctx, duration(c.TimeoutMs))
	}
	children := slices.SortedFunc(maps.Values(r.children), byName)
	switch c.Do {
	case "result":
		result, err := r.children[c.Name].Result(ctx)
		return string(result), err
	case "call":
		result, err := worker.Call(ctx, c.Name, childTask(c))
		return string(result), err
	case "wait_any":
		winner, err := worker.WaitAny(ctx, c.Name, children...)
		return winner.ID, err
	case "wait_all":
		results, err := worker.WaitAll(ctx, children...)
		return string(bytes.Join(results, []byte("+"))), err
	case "receive":
		if c.Signals != nil {
			s, err := worker.ReceiveAny(ctx, c.Name, c.Signals...)
			return fmt.Sprintf("%s=%s", s.Name, s.Value), err
		}
		number, err := worker.ReceiveJSON[int](ctx, c.Name, c.Signal)
		return strconv.Itoa(number), err
	}
	return "", fmt.Errorf("unknown call %q", c.Do)
}

// step is the function of a step.
func (r run) step(ctx context.Context, c script.Action) (string, error) {
	r.driver.emit(script.Event{Ev: "step", Task: r.task, Text: c.Name})
	if _, err := r.calls(ctx, c.Calls); err != nil {
		return "", err
	}
	r.tries[c.Name]++
	switch try := r.tries[c.Name]; {
	case c.Reason != "":
		return "", worker.Fail(c.Reason, errors.New("the step "+c.Name+" has failed"))
	case try <= c.N:
		return "", fmt.Errorf("try %d", try)
	case c.Hang:
		value, err := hang(ctx, c, r.released)
		return string(value), err
	}
	return c.Value, nil
}

func childTask(c script.Action) worker.ChildTask {
	return worker.ChildTask{Function: childFunction, Payload: []byte(c.Value), OmitResult: c.OmitResult, Manual: c.Manual}
}

func start(ctx context.Context, c script.Action) (worker.Child, error) {
	if !c.JSON {
		return worker.Start(ctx, c.Name, childTask(c))
	}
	t := worker.ChildTask{OmitResult: c.OmitResult, Manual: c.Manual}
	child, err := typed.Define[string, int](childFunction).Start(ctx, c.Name, c.Value, t)
	return child.Child, err
}

func byName(a, b worker.Child) int { return strings.Compare(a.Name, b.Name) }
