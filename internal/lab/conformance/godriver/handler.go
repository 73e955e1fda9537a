package godriver

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"reparto/internal/lab/conformance/script"
	"reparto/worker"
)

// ExamBusy is the error of a step whose service is down.
type ExamBusy struct{ Message string }

func (e *ExamBusy) Error() string { return e.Message }

// ExamDeclined is an error with a response, like those of HTTP clients.
type ExamDeclined struct {
	Message  string
	Response *response
}

type response struct{ Status int }

func (e *ExamDeclined) Error() string { return e.Message }

type unprintableError struct{}

func (e unprintableError) Error() string { panic(e) }
func (e unprintableError) Unwrap() error { panic(e) }

func isBusy(err error) bool { return errors.As(err, new(*ExamBusy)) }

// policies has those of the functions that have one.
var policies = map[string]worker.RetryPolicy{script.RetryBusy: {If: isBusy}, script.RetryAll: {}}

// handler is one pass of the action handler.
type handler struct {
	driver *driver
	task   string
	caught []error
	keys   []string
}

func (h *handler) run(ctx context.Context, calls []script.Action) ([]byte, error) {
	err := h.calls(ctx, calls)
	return []byte(strings.Join(h.keys, ",")), err
}

func (h *handler) calls(ctx context.Context, calls []script.Action) error {
	for _, c := range calls {
		if err := h.call(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

func (h *handler) call(ctx context.Context, c script.Action) error {
	switch c.Do {
	case "step":
		return h.step(ctx, c)
	case "try":
		return h.try(ctx, c)
	case "all":
		return h.all(ctx, c.Calls)
	case "raise":
		return h.raise(c)
	case "sleep":
		return worker.Sleep(ctx, c.Name, duration(c.AfterMs))
	case "checkpoint":
		return worker.Checkpoint(ctx, c.Name, c.Value)
	case "progress":
		worker.ReportProgress(ctx, float64(c.N), "")
		return nil
	case "count":
		count, err := worker.Saved[int](ctx, c.Name)
		if err != nil {
			return err
		}
		return worker.Checkpoint(ctx, c.Name, count+1)
	}
	return fmt.Errorf("unknown call %q", c.Do)
}

func (h *handler) step(ctx context.Context, c script.Action) error {
	o := worker.StepOptions{Attempts: c.Attempts, Backoff: duration(c.BackoffMs)}
	o.RepeatFailure = c.Decision != nil && !*c.Decision
	key, err := worker.StepWith(ctx, c.Name, o, func(ctx context.Context) (string, error) {
		h.driver.emit(script.Event{Ev: "step", Task: h.task, Text: c.Name})
		switch {
		case c.Error == "busy":
			return "", &ExamBusy{c.Message}
		case c.Error == "declined":
			return "", &ExamDeclined{c.Message, &response{Status: 402}}
		case c.Key:
			return worker.StepKey(ctx)
		}
		return "", nil
	})
	if key != "" {
		h.keys = append(h.keys, key)
	}
	return err
}

// catches reports whether the handler catches an error. A status other than 0 must be that of its response.
func catches(err error, status int) bool {
	if declined, is := errors.AsType[*ExamDeclined](err); is {
		return status == 0 || declined.Response.Status == status
	}
	return status == 0 && isBusy(err)
}

func (h *handler) try(ctx context.Context, c script.Action) error {
	err := h.calls(ctx, c.Calls)
	switch {
	case err == nil:
		return h.calls(ctx, c.Then)
	case !catches(err, c.Status):
		return err
	case c.Collect:
		h.caught = append(h.caught, err)
	}
	return h.calls(ctx, c.Else)
}

func (h *handler) all(ctx context.Context, calls []script.Action) error {
	errs := make([]error, len(calls))
	var branches sync.WaitGroup
	for i, c := range calls {
		branches.Go(func() { errs[i] = h.call(ctx, c) })
	}
	branches.Wait()
	for _, err := range errs {
		if catches(err, 0) {
			h.caught = append(h.caught, err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (h *handler) raise(c script.Action) error {
	if len(h.caught) == 0 {
		return nil
	}
	last := h.caught[len(h.caught)-1]
	switch c.Value {
	case "first":
		return h.caught[0]
	case "last":
		return last
	case "wrap":
		return fmt.Errorf("failed: %w", last)
	case "quote":
		return errors.New("failed: " + last.Error())
	case "group":
		return errors.Join(h.caught...)
	case "retry":
		return worker.Retry(errors.New(c.Message), 0)
	case "fail":
		return worker.Fail("GAVE_UP", errors.New(c.Message))
	case "snooze":
		return worker.Snooze(time.Second)
	case "busy":
		return &ExamBusy{c.Message}
	}
	return errors.New(c.Message)
}
