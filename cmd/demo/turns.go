package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"

	"reparto/client"
	"reparto/internal/server"
	"reparto/worker"
)

// poolIDs are the IDs of the demo's gRPC workers.
var poolIDs = []string{"worker-1", "worker-2", "worker-3"}

const (
	// breakingID is the worker that playTurns breaks and repairs.
	breakingID = "worker-2"

	// These numbers are the balancer's rule, as docs/guides/balancing.md gives it. The demo checks them.
	errorsUntilFailing = 5
	roundsPerProbe     = 10
)

// ping returns the handler of one worker for playTurns. That of breakingID fails while broken is true.
func ping(workerID string, broken *atomic.Bool) worker.Handler {
	return func(context.Context, worker.Task) ([]byte, error) {
		if workerID == breakingID && broken.Load() {
			// The worker would log a plain error as unexpected. The balancer counts both kinds alike.
			return nil, worker.Fatal(errors.New("the demo has broken this worker"))
		}
		return nil, nil
	}
}

// turn is what the caller has seen of one call.
type turn struct {
	workerID string
	failed   bool
}

// turns are calls that were made one after the other.
type turns []turn

// String returns the number of each call's worker, or x if the call has failed.
func (ts turns) String() string {
	marks := make([]string, len(ts))
	for i, t := range ts {
		marks[i] = strings.TrimPrefix(t.workerID, "worker-")
		if t.failed {
			marks[i] = "x"
		}
	}
	return strings.Join(marks, " ")
}

// rotate reports whether the calls went to n different workers, again and again in the same order.
func (ts turns) rotate(n int) bool {
	for i, t := range ts {
		first := slices.IndexFunc(ts, func(other turn) bool { return other.workerID == t.workerID })
		if first != i%n {
			return false
		}
	}
	return len(ts) > n
}

// withoutFailed returns the calls that have succeeded.
func (ts turns) withoutFailed() turns {
	return slices.DeleteFunc(slices.Clone(ts), func(t turn) bool { return t.failed })
}

func (ts turns) failures() int { return len(ts) - len(ts.withoutFailed()) }

// stage is a series of calls, with what the demo claims about them.
type stage struct {
	claim  string
	broken bool // breakingID fails its calls
	calls  int
	holds  func(turns) bool
}

// stages returns what playTurns shows, in order.
func stages() []stage {
	all, healthy := len(poolIDs), len(poolIDs)-1
	callsPerProbe := roundsPerProbe*healthy + 1
	return []stage{{
		claim: "Calls go to the workers 1, 2 and 3 in turn:",
		calls: 3 * all,
		holds: func(ts turns) bool { return ts.rotate(all) && ts.failures() == 0 },
	}, {
		claim:  "Worker 2 breaks, and fails (x) five calls in a row:",
		broken: true,
		calls:  errorsUntilFailing * all,
		holds:  func(ts turns) bool { return ts.rotate(all) && ts.failures() == errorsUntilFailing },
	}, {
		claim:  "The balancer now passes it over, except for one turn in ten:",
		broken: true,
		calls:  callsPerProbe,
		holds:  func(ts turns) bool { return ts.withoutFailed().rotate(healthy) && ts.failures() == 1 },
	}, {
		claim: "Worker 2 is repaired. After its next call, it has all its turns again:",
		calls: callsPerProbe,
		holds: func(ts turns) bool {
			back := slices.Index(ts, turn{workerID: breakingID})
			return back >= 0 && ts[back:].rotate(all) && ts.failures() == 0
		},
	}}
}

// playTurns prints which worker gets each call, while one worker breaks and is repaired. It returns an error if the
// calls contradict what it has printed about them.
func playTurns(ctx context.Context, s *server.Server, broken *atomic.Bool, out io.Writer) error {
	c, err := client.Dial(s.Addr().String())
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // its calls have reported their errors
	for _, st := range stages() {
		broken.Store(st.broken)
		seen, err := takeTurns(ctx, c, st.calls)
		if err != nil {
			return err
		}
		if !st.holds(seen) {
			return fmt.Errorf("the demo expected %q, but the calls went to %v", strings.TrimSuffix(st.claim, ":"), seen)
		}
		if _, err := fmt.Fprintf(out, "%s\n  %v\n", st.claim, seen); err != nil {
			return err
		}
	}
	return nil
}

// takeTurns calls ping n times. Only breakingID may fail a call.
func takeTurns(ctx context.Context, c *client.Client, n int) (turns, error) {
	var seen turns
	for range n {
		o, err := c.Submit(ctx, client.Task{Function: "ping"})
		failure, failed := errors.AsType[*client.TaskError](err)
		switch {
		case err == nil:
			seen = append(seen, turn{workerID: o.WorkerID})
		case failed && failure.WorkerID == breakingID:
			seen = append(seen, turn{workerID: failure.WorkerID, failed: true})
		default:
			return nil, err
		}
	}
	return seen, nil
}
