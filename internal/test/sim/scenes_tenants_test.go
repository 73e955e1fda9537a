package sim

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/gen/reason"
	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func (s *scene) orderStrictly(at *member, function string) {
	s.Helper()
	limits := admin.FunctionLimits{KeyOrder: admin.StrictOrder}
	s.check(admin.New(at.Client).SetFunctionLimits(s.Context(), function, limits))
}

func (s *scene) wantSuccess(at *member, ids ...string) {
	s.Helper()
	for _, id := range ids {
		_, err := s.outcome(at, id)
		s.check(err)
	}
}

func TestRuns_ChildrenWaitBehindALine_AnotherCustomerIsServed(t *testing.T) {
	testkit.Long(t)
	play(t, func(s *scene) {
		s.options.Dispatch.Balance.MaxMemory = 1 << 20
		s.options.Dispatch.Balance.MaxWarmTasks = 1000
		b := s.balancer(0)
		s.orderStrictly(b, strict)
		s.worker(b, "books", strict)
		s.worker(b, "mails", "mail")
		s.enqueueAll(b, []client.DurableTask{{Function: strict, Key: "big", Payload: []byte("0s"), Delay: time.Minute}})
		runs := s.enqueueAll(b, slices.Repeat([]client.DurableTask{{Function: plain, Key: "big"}}, 700))
		s.workerWith(b, "orders", worker.Handlers{plain: func(ctx context.Context, _ worker.Task) ([]byte, error) {
			return worker.Call(ctx, "book", worker.ChildTask{Function: strict, Payload: []byte("0s")})
		}})
		time.Sleep(30 * time.Second)
		s.wantOnce(b, s.enqueue(b, 1, "mail", 0)...)
		s.wantSuccess(b, runs...)
	})
}

// No child can start before its parent has ended, and no parent can end before all its children are accepted.
func TestRuns_ChildrenBehindTheirParentsExceedTheMemory_AllEnd(t *testing.T) {
	testkit.Long(t)
	const keys, children = 150, 5
	play(t, func(s *scene) {
		s.options.Dispatch.Balance.MaxMemory = 700 << 10
		s.options.Dispatch.Balance.MaxWarmTasks = 800
		b := s.balancer(0)
		s.orderStrictly(b, strict)
		var parents []client.DurableTask
		for key := range keys {
			parents = append(parents, client.DurableTask{Function: strict, Key: fmt.Sprint(key), Payload: []byte("parent")})
		}
		runs := s.enqueueAll(b, parents)
		var ended atomic.Int32
		s.workerWith(b, "w", worker.Handlers{strict: func(ctx context.Context, t worker.Task) ([]byte, error) {
			for i := 0; i < children && len(t.Payload) > 0; i++ {
				if _, err := worker.Start(ctx, fmt.Sprint(i), worker.ChildTask{Function: strict, Detach: true}); err != nil {
					return nil, err
				}
				if err := worker.Sleep(ctx, fmt.Sprint("after ", i), 10*time.Second); err != nil {
					return nil, err
				}
			}
			ended.Add(1)
			return nil, nil
		}})
		s.wantSuccess(b, runs...)
		testkit.Eventually(s, "all children have run", func() bool { return ended.Load() == keys*(1+children) })
	})
}

func TestStrictOrder_DormantParentAtEitherBalancerIsInACycle_OnlyItsWaitFails(t *testing.T) {
	play(t, func(s *scene) {
		s.options.Dispatch.Balance.MaxWarmTasks = 4
		for _, at := range s.strictPair(callBlockedChild) {
			// While the first task of the line runs, there is no cycle, and the parent becomes dormant.
			s.enqueue(at, 1, strict, 20*time.Second)
			parent := s.enqueueAll(at, []client.DurableTask{{Function: plain, Delay: time.Second / 2}})
			dependent := client.DurableTask{Function: strict, Payload: []byte("0s"), After: client.After{IDs: parent}}
			last := s.enqueueAll(at, []client.DurableTask{dependent})
			s.worker(at, "other", "other")
			s.enqueue(at, 1, "other", 20*time.Second)
			testkit.Eventually(s, "the parent is dormant", func() bool {
				r, _ := s.store.Get(s.Context(), parent[0]) // nil after an error
				return r != nil && r.Dormant()
			})
			s.wantOnce(at, last...)
		}
	})
}

func TestRuns_AnotherFunctionIsCancelledInBulk_ApprovedRunGoesOn(t *testing.T) {
	testkit.Long(t)
	const offers = 3000
	play(t, func(s *scene) {
		s.options.Dispatch.Balance.MaxWarmTasks = 400
		b := s.balancer(0)
		approval := make(chan string, 2)
		s.workerWith(b, "w", worker.Handlers{
			"offer": func(ctx context.Context, _ worker.Task) ([]byte, error) {
				if err := worker.OnAbort(ctx, "undo", worker.ChildTask{Function: "undo"}); err != nil {
					return nil, err
				}
				return nil, worker.Sleep(ctx, "wait", time.Hour)
			},
			"order": func(ctx context.Context, _ worker.Task) ([]byte, error) {
				ask, err := worker.Start(ctx, "ask", worker.ChildTask{Function: "approve", Manual: true})
				if err != nil {
					return nil, err
				}
				approval <- ask.ID
				return ask.Result(ctx)
			},
		})
		order := s.enqueueAll(b, []client.DurableTask{{Function: "order", Priority: 1}})
		for range offers / 20 {
			s.enqueueAll(b, slices.Repeat([]client.DurableTask{{Function: "offer"}}, 20))
			time.Sleep(time.Second / 2)
		}
		_, err := b.CancelTasks(s.Context(), client.Filter{Function: "offer"}, client.BulkOptions{})
		s.check(err)
		_, err = b.Answer(s.Context(), <-approval, nil)
		s.check(err)
		s.wantSuccess(b, order...)
		left, err := s.store.ReadSettings(s.Context(), task.SettingRange{Kind: task.EndMark, Limit: offers})
		s.check(err)
		if len(left) < offers*2/5 {
			s.Errorf("the order has waited until only %d of %d clean-ups were left", len(left), offers)
		}
	})
}

func TestKeepLatest_HomeStopsWithAnOvertakenColdTask_ItDoesNotStart(t *testing.T) {
	play(t, func(s *scene) {
		s.options.Dispatch.Balance.Window = 1
		home := s.balancer(0)
		limits := admin.FunctionLimits{OnLimit: admin.KeepLatest, KeyMaxRunning: 1, Scope: admin.ScopeCluster}
		s.check(admin.New(home.Client).SetFunctionLimits(s.Context(), latest, limits))
		handlers := worker.Handlers{latest: func(_ context.Context, t worker.Task) ([]byte, error) {
			if t.ID == "older" && t.Attempt == 1 {
				return nil, worker.Snooze(time.Minute)
			}
			return nil, nil
		}}
		s.workerWith(home, "w", handlers)
		s.enqueue(home, 2, "ballast", 0)
		for _, id := range []string{"older", "newer"} {
			s.enqueueAll(home, []client.DurableTask{{ID: id, Function: latest, Key: "k"}})
			time.Sleep(time.Second)
		}
		s.worker(home, "slow", plain)
		s.awaitRuns(1, s.enqueue(home, 1, plain, 20*time.Second)...)
		next := s.balancer(1)
		s.workerWith(next, "w", handlers)
		time.Sleep(5 * time.Second)
		home.stop()
		if _, err := s.outcome(next, "older"); reasonOf(err) != string(reason.Superseded) {
			s.Errorf("the older task has ended with %v", err)
		}
	})
}
