package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"reparto/client"
	"reparto/worker"
)

const stepsOfRun = 10

// inGo is drivers/runs/main.mjs for Reparto's Go SDK. It waits for all runs.
func (o runOrder) inGo(ctx context.Context, s *stage) (cells, error) {
	if err := s.balancer(ctx); err != nil {
		return nil, err
	}
	c, err := client.Dial(s.addresses[0])
	if err != nil {
		return nil, err
	}
	s.onEnd(func() { _ = c.Close() })
	conn, err := dial(s.addresses[0])
	if err != nil {
		return nil, err
	}
	s.onEnd(func() { _ = conn.Close() })
	ctx, stop := context.WithCancel(ctx)
	working, ctx := errgroup.WithContext(ctx)
	working.Go(func() error {
		return worker.Run(ctx, conn, worker.Handlers{
			"steps":  worker.JSON(takeSteps),
			"parent": worker.JSON(awaitChildren),
			"child":  worker.JSON(func(_ context.Context, _ worker.Task, n int) (int, error) { return n + 1, nil }),
		}, worker.Options{Slots: 1000})
	})
	measured, err := o.rates(ctx, c)
	stop()
	return measured, errors.Join(err, working.Wait())
}

func (o runOrder) rates(ctx context.Context, c *client.Client) (cells, error) {
	window := time.Duration(o.WindowMs) * time.Millisecond
	var warming errgroup.Group
	for _, l := range o.Warmup {
		warming.Go(func() error {
			_, err := l.rate(ctx, c, time.Duration(o.WarmupMs)*time.Millisecond)
			return err
		})
	}
	if err := warming.Wait(); err != nil {
		return nil, err
	}
	measured := cells{}
	for _, l := range o.Loads {
		rate, err := l.rate(ctx, c, window)
		if err != nil {
			return measured, err
		}
		measured[l.title] = rate
	}
	return measured, nil
}

// rate begins runs during the window, and returns the runs or children a second once all have ended.
func (l runLoad) rate(ctx context.Context, c *client.Client, window time.Duration) (float64, error) {
	task := client.DurableTask{Function: "steps", Payload: []byte(strconv.Itoa(cmp.Or(l.Children, stepsOfRun)))}
	if l.Children > 0 {
		task.Function = "parent"
	}
	began := time.Now()
	var runs atomic.Int64
	var callers errgroup.Group
	for range l.Callers {
		callers.Go(func() error {
			for ; time.Since(began) < window; runs.Add(1) {
				out, err := c.Run(ctx, task)
				if err != nil {
					return err
				}
				if !slices.Equal(out.Result, task.Payload) {
					return fmt.Errorf("a run of %s has returned %s", task.Payload, out.Result)
				}
			}
			return nil
		})
	}
	err := callers.Wait()
	return float64(runs.Load()) * float64(max(l.Children, 1)) / time.Since(began).Seconds(), err
}

func takeSteps(ctx context.Context, _ worker.Task, size int) (n int, err error) {
	for n < size && err == nil {
		n, err = worker.Step(ctx, strconv.Itoa(n), func(context.Context) (int, error) { return n + 1, nil })
	}
	return n, err
}

func awaitChildren(ctx context.Context, _ worker.Task, size int) (int, error) {
	tasks := slices.Repeat([]worker.ChildTask{{Function: "child", Payload: []byte("0")}}, size)
	children, err := worker.StartAll(ctx, "each", tasks)
	if err != nil {
		return 0, err
	}
	ended, err := worker.WaitAll(ctx, children...)
	return len(ended), err
}
