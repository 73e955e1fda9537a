package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/worker"
)

// Each key gets its newer task at another moment of the retry. One of the balancers is the home.
func TestKeepLatest_TaskArrivesDuringABulkRetry_Wins(t *testing.T) {
	play(t, func(s *scene) {
		members := []*member{s.balancer(0), s.balancer(1)}
		s.check(admin.New(members[0].Client).SetFunctionLimits(s.Context(), latest, admin.FunctionLimits{KeyMaxRunning: 1, OnLimit: admin.KeepLatest, Scope: admin.ScopeCluster}))
		var older, newer []string
		for _, at := range members {
			for lag := time.Duration(0); lag < 20*time.Millisecond; lag += time.Millisecond {
				request := client.DurableTask{Function: latest, Key: at.address + lag.String(), Payload: []byte("0s")}
				id, err := at.Enqueue(s.Context(), request)
				s.check(err)
				_, err = at.CancelTask(s.Context(), id)
				s.check(err)
				older = append(older, id)
				retried := make(chan error, 1)
				go func() {
					did, err := at.RetryTasks(s.Context(), client.Filter{IDPrefix: new(id)}, client.BulkOptions{})
					if did.Changed+did.Ordered != 1 || did.Matched != did.Changed {
						s.Errorf("%s: the retry reports %+v", request.Key, did)
					}
					retried <- err
				}()
				time.Sleep(lag)
				next, err := at.Enqueue(s.Context(), request)
				s.check(err)
				s.check(<-retried)
				newer = append(newer, next)
			}
		}
		for _, at := range members {
			s.worker(at, "w", latest)
		}
		s.wantOnce(members[0], newer...)
		for i, id := range older {
			if _, err := s.outcome(members[0], id); err == nil {
				s.Errorf("the older task of key %d has run", i)
			}
		}
	})
}

// Each key gets its duplicate at another moment of the cancel. One of the balancers is the home.
func TestKeepFirst_DuplicateArrivesWhileTheCallerLeaves_ItsAnswerRuns(t *testing.T) {
	play(t, func(s *scene) {
		members := []*member{s.balancer(0), s.balancer(1)}
		s.check(admin.New(members[0].Client).SetFunctionLimits(s.Context(), first, admin.FunctionLimits{OnLimit: admin.KeepFirst}))
		for _, at := range members {
			s.worker(at, "w", first)
		}
		for _, at := range members {
			for lag := time.Duration(0); lag < 20*time.Millisecond; lag += time.Millisecond / 2 {
				key := at.address + lag.String()
				ctx, leave := context.WithCancel(s.Context())
				time.AfterFunc(time.Second/2, leave)
				if _, err := at.Submit(ctx, client.Task{Function: first, Key: key, Payload: []byte("1s")}); err == nil {
					s.Fatal("the caller has not left")
				}
				time.Sleep(lag)
				id, err := at.Enqueue(s.Context(), client.DurableTask{Function: first, Key: key, Payload: []byte("0s")})
				s.check(err)
				s.wantOnce(at, id)
			}
		}
	})
}

// The child stands behind a task that waits for its parent. Either balancer may notice that first.
func TestStrictOrder_ChildClosesACycle_OnlyTheWaitForItFails(t *testing.T) {
	play(t, func(s *scene) {
		members := s.strictPair(callBlockedChild)
		for _, at := range members {
			for range 2 { // the second round begins just after a search of this balancer
				parent, err := at.Enqueue(s.Context(), client.DurableTask{Function: plain, Key: "k", Delay: time.Second / 2})
				s.check(err)
				dependent := client.DurableTask{Function: strict, Key: "k", Payload: []byte("0s"), After: client.After{IDs: []string{parent}}}
				for _, e := range at.EnqueueAll(s.Context(), []client.DurableTask{dependent, dependent}) {
					s.check(e.Err)
					s.wantOnce(at, e.ID)
				}
			}
		}
	})
}

// The balancer of the line finds a cycle in each search, for minutes, but never the same one.
func TestStrictOrder_ChildrenCloseOneCycleAfterAnother_TheDependentKeepsWaiting(t *testing.T) {
	callChildren := func(ctx context.Context, _ worker.Task) ([]byte, error) {
		for i := range 25 { // a larger run would wait in its slot first
			_, err := worker.Call(ctx, fmt.Sprint("child/", i), worker.ChildTask{Function: strict, Payload: []byte("0s")})
			if _, failed := errors.AsType[*worker.ChildError](err); !failed {
				return nil, cmp.Or(err, errors.New("the child has run"))
			}
		}
		return nil, nil
	}
	play(t, func(s *scene) {
		members := s.strictPair(callChildren)
		for _, at := range members {
			var last client.After
			for range 3 {
				last.IDs = s.enqueueAll(at, []client.DurableTask{{Function: plain, Key: "k", Delay: time.Second / 2, After: last}})
			}
			dependent := client.DurableTask{Function: strict, Key: "k", Payload: []byte("0s"), After: last}
			s.wantOnce(at, s.enqueueAll(at, []client.DurableTask{dependent, dependent})...)
		}
	})
}

// strictPair starts two balancers whose searches for cycles alternate. Each has workers for parent and for a function
// in strict order.
func (s *scene) strictPair(parent worker.Handler) []*member {
	s.Helper()
	members := []*member{s.balancer(0)}
	time.Sleep(time.Second)
	members = append(members, s.balancer(1))
	limits := admin.FunctionLimits{KeyOrder: admin.StrictOrder}
	s.check(admin.New(members[0].Client).SetFunctionLimits(s.Context(), strict, limits))
	for _, at := range members {
		s.worker(at, "w", strict)
		s.workerWith(at, "parent", worker.Handlers{plain: parent})
	}
	return members
}

// callBlockedChild is a handler that succeeds only if the wait for its child fails.
func callBlockedChild(ctx context.Context, _ worker.Task) ([]byte, error) {
	_, err := worker.Call(ctx, "child", worker.ChildTask{Function: strict, Payload: []byte("0s")})
	if _, failed := errors.AsType[*worker.ChildError](err); failed {
		return nil, nil
	}
	return nil, cmp.Or(err, errors.New("the child has run"))
}
