package sim

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"reparto/client"
	"reparto/worker"
)

// The store needs 4 s for all copies, which is longer than the results are kept.
func TestGraph_LargeResultsAreCopiedOften_DelayNoOtherGraph(t *testing.T) {
	const copies, size, perByte = 40, 500_000, 200
	for name, c := range map[string]struct {
		results      int
		ended, crash bool // the dependencies, before their dependents arrive; the balancer, while it copies
	}{
		"one result":         {results: 1},
		"one earlier result": {results: 1, ended: true},
		"many results":       {results: copies, ended: true},
		"crash":              {results: 1, crash: true},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(s *scene) {
				start := func(number int) *member {
					b := s.balancer(number)
					b.store.perNoteByte.Store(perByte)
					s.workerWith(b, "w", worker.Handlers{
						"large": func(context.Context, worker.Task) ([]byte, error) { return bytes.Repeat([]byte("x"), size), nil },
						"echo":  func(_ context.Context, t worker.Task) ([]byte, error) { return t.Payload, nil },
					})
					return b
				}
				b := start(0)
				large := s.enqueueAll(b, slices.Repeat([]client.DurableTask{{Function: "large", Delay: time.Second / 10, Retention: time.Second}}, c.results))
				if c.ended {
					time.Sleep(time.Second / 2)
				}
				var dependents []client.DurableTask
				for i := range copies {
					dependents = append(dependents, client.DurableTask{Function: "count", After: client.After{IDs: []string{large[i%c.results]}, Pipe: true}})
				}
				ids := s.enqueueAll(b, dependents)
				time.Sleep(time.Second / 5)
				s.wantChainWithin(b, 2*time.Second)
				if c.crash {
					b.kill()
					b = start(1)
				}
				s.workerWith(b, "counter", worker.Handlers{"count": func(_ context.Context, t worker.Task) ([]byte, error) {
					return fmt.Append(nil, len(t.Payload)), nil
				}})
				began := time.Now()
				for _, id := range ids {
					if out, err := s.outcome(b, id); err != nil || string(out.Result) != fmt.Sprint(size) {
						s.Fatalf("a dependent has got %s bytes; %v", out.Result, err)
					}
				}
				if took := time.Since(began); !c.crash && took > copies*size*perByte {
					s.Errorf("the remaining copies have taken %v", took)
				}
			})
		})
	}
}

func (s *scene) enqueueAll(at *member, tasks []client.DurableTask) (ids []string) {
	s.Helper()
	for _, e := range at.EnqueueAll(s.Context(), tasks) {
		s.check(e.Err)
		ids = append(ids, e.ID)
	}
	return ids
}

// wantChainWithin runs two tasks of the function echo, one after the other.
func (s *scene) wantChainWithin(at *member, limit time.Duration) {
	s.Helper()
	began := time.Now()
	last, err := at.Chain(s.Context(), client.DurableTask{Function: "echo", Payload: make([]byte, 5000)}, client.DurableTask{Function: "echo"})
	s.check(err)
	if _, err := s.outcome(at, last); err != nil || time.Since(began) > limit {
		s.Errorf("a chain has taken %v; %v", time.Since(began), err)
	}
}
