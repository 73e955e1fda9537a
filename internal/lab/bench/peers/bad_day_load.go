package main

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// arrivals returns the times of calls that don't depend on each other, in rising order. The first is 0.
func (d day) arrivals(seed uint64, length time.Duration) (times []time.Duration) {
	random, meanGap := rand.New(rand.NewPCG(seed, 0)), float64(callTime)/poolSize/d.load
	if d.caches {
		meanGap /= batchSize
	}
	for at := time.Duration(0); at < length; at += time.Duration(random.ExpFloat64() * meanGap) {
		times = append(times, at)
	}
	return times
}

// possible returns the successes of a balancer that knows all workers and loses no time. It gives each call to the
// worker that finishes it first, and drops a call that would be late. With equal workers, no schedule finishes more.
// That does not hold beside a slow worker, so there every call counts as possible.
func (d day) possible(arrivals []time.Duration) (successes int) {
	if d.fault == isSlow {
		return len(arrivals)
	}
	freeAt := make([]time.Duration, poolSize)
	if d.fault != noFault {
		freeAt = freeAt[1:]
	}
	for _, at := range arrivals {
		slices.Sort(freeAt)
		end := max(at, freeAt[0]) + callTime
		if end <= at+callerWait {
			freeAt[0] = end
			successes++
		}
	}
	return successes
}

// poolCall makes one call, and reports whether a worker's result came back. An error means that nothing has answered.
type poolCall func(context.Context) (succeeded bool, err error)

// countSuccesses makes a call at each of the times, and counts those that succeed within callerWait. It fails if a call
// breaks before that, so that a server that has died does not pass for one that sheds load.
func countSuccesses(ctx context.Context, arrivals []time.Duration, call poolCall) (int, error) {
	var successes atomic.Int64
	callers, running := errgroup.WithContext(ctx)
	for _, at := range arrivals {
		callers.Go(func() error {
			select {
			case <-time.After(at):
			case <-running.Done():
				return nil
			}
			waiting, hangUp := context.WithTimeout(running, callerWait)
			defer hangUp()
			succeeded, err := call(waiting)
			if waiting.Err() != nil {
				return nil
			}
			if succeeded {
				successes.Add(1)
			}
			return err
		})
	}
	err := errors.Join(callers.Wait(), ctx.Err())
	return int(successes.Load()), err
}

// postTo returns a poolCall that has its own connection each time.
func (d day) postTo(url string) poolCall {
	return func(ctx context.Context) (bool, error) {
		result, err := d.post(ctx, url, "")
		return result == poolResult, err
	}
}

// post makes one call with a key, which may be empty. It returns the worker's result, or "" for another answer.
func (d day) post(ctx context.Context, url, key string) (result string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader("input"))
	if err != nil {
		return "", err
	}
	req.Close = true
	if !d.onlyHangsUp {
		req.Header.Set("Reparto-Timeout", callerWait.String())
	}
	if key != "" {
		req.Header.Set(keyHeader, key)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", err
	}
	return string(body), err
}
