package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"reparto/internal/wire/loop"
)

// The reasons why Run stops with unfinished tasks or undelivered results.
var (
	errDrainTimeout  = errors.New("the worker is stopping and its DrainTimeout has passed")
	errUndeliverable = errors.New("no connection to deliver results on")
	errStopping      = errors.New("the worker is stopping")
)

// limitDrain cancels the handlers once DrainTimeout has passed since the end of ctx.
// After a further grace period it ends the Run with giveUp.
func (r *runner) limitDrain(ctx, base context.Context, giveUp context.CancelCauseFunc) {
	select {
	case <-ctx.Done():
	case <-base.Done():
		return
	}
	if !loop.Sleep(base, r.opt.DrainTimeout) {
		return
	}
	r.pool.cancelAll(errDrainTimeout)
	if loop.Sleep(base, grace) {
		giveUp(errDrainTimeout)
	}
}

// done reports whether ctx has ended and every answer has been delivered.
func (r *runner) done(ctx context.Context) bool {
	if ctx.Err() == nil {
		return false
	}
	held, _ := r.pool.count()
	return held == 0
}

// onlyDelivers reports whether ctx has ended, only results remain to be delivered, and no
// DrainTimeout limits that.
func (r *runner) onlyDelivers(ctx context.Context) bool {
	if ctx.Err() == nil || r.opt.DrainTimeout > 0 {
		return false
	}
	_, unfinished := r.pool.count()
	return unfinished == 0
}

// finish cancels the remaining handlers, waits for them, and returns the error for Run.
func (r *runner) finish(err error) error {
	var limit <-chan time.Time
	switch {
	case errors.Is(err, errDrainTimeout):
		limit = time.After(0) // the handlers' time is over
	case r.opt.DrainTimeout > 0:
		limit = time.After(r.opt.DrainTimeout)
	}
	unanswered, _ := r.pool.count()
	r.pool.cancelAll(errStopping)
	r.pool.close()
	stuck := r.pool.wait(limit)
	lost := r.reportUndelivered(err)
	r.log.Info("disconnected")
	switch {
	case errors.Is(err, errDrainTimeout) && unanswered == 0:
		return nil
	case errors.Is(err, errDrainTimeout), errors.Is(err, errUndeliverable):
		err = fmt.Errorf("worker %s: %w; %d tasks were left unanswered", r.opt.ID, err, unanswered)
		if lost != "" {
			err = fmt.Errorf("%w; %s", err, lost)
		}
	}
	if stuck > 0 {
		err = fmt.Errorf("%w; %d handlers did not stop, their goroutines are left behind", err, stuck)
	}
	return err
}

// announceStop logs what the worker waits for when ctx ends, unless that is nothing.
func (r *runner) announceStop(ctx, base context.Context) {
	select {
	case <-ctx.Done():
	case <-base.Done():
		return
	}
	held, unfinished := r.pool.count()
	awaitsBalancer := held > unfinished && !r.inSession.Load()
	if unfinished == 0 && !awaitsBalancer {
		return
	}
	limit := "none"
	if r.opt.DrainTimeout > 0 {
		limit = r.opt.DrainTimeout.String()
	}
	r.pool.errorLog.logger().Info("the worker is stopping, and waits for its tasks",
		"unfinished_tasks", unfinished, "functions", strings.Join(r.pool.unfinishedFunctions(), ","),
		"undelivered_results", held-unfinished, "drain_timeout", limit)
}

// unfinishedFunctions returns the functions of the jobs that have no answer yet, in ascending order.
func (p *pool) unfinishedFunctions() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	functions := map[string]bool{}
	for _, j := range p.jobs.All() {
		if (*j).state == waiting || (*j).state == running {
			functions[(*j).function] = true
		}
	}
	return slices.Sorted(maps.Keys(functions))
}
