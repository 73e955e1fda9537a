package worker_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/worker"
	"reparto/worker/typed"
)

// tree returns a function that counts the tasks of a tree of a given depth.
func tree(width int) worker.Handlers {
	f := typed.Define[int, int]("run")
	return f.Handlers(func(ctx context.Context, _ worker.Task, depth int) (int, error) {
		children, err := f.StartAll(ctx, "below", slices.Repeat([]int{depth - 1}, width*min(depth, 1)), worker.ChildTask{})
		if err != nil {
			return 0, err
		}
		sizes, err := worker.WaitAll(ctx, children...)
		total := 1
		for _, size := range sizes {
			total += size
		}
		return total, err
	})
}

func TestWaitAll_OneSlot_CompletesATreeOfTenLevels(t *testing.T) {
	width, tasks := testkit.Scale(1, 2), testkit.Scale(11, 2047)
	atSite(t, func(s *site) {
		s.work(tree(width), worker.Options{})
		s.begin("10")
		s.wantResult(fmt.Sprint(tasks))
	})
}

func TestStart_TooManyLevels_FailsTheRunWithThatCause(t *testing.T) {
	atSite(t, func(s *site) {
		s.work(tree(1), worker.Options{})
		s.begin("17")
		s.wantFailure("DEPENDENCY_FAILED", "TOO_MANY_LEVELS")
	})
}

func TestStartAll_MostNames_WorkAndOneMoreIsRefused(t *testing.T) {
	testkit.Long(t)
	atSite(t, func(s *site) {
		s.work(runs(func(ctx context.Context) error {
			children, err := worker.StartAll(ctx, "part", slices.Repeat([]worker.ChildTask{{Function: "echo"}}, 10_000))
			return errors.Join(err, errorOf(worker.WaitAll(ctx, children...)), save(ctx, "one more", 1))
		}), worker.Options{})
		s.begin("")
		s.wantFailure("TOO_MANY_STEPS", "one more")
	})
}

func TestWaitAny_LoserEndsLater_KeepsItsWinnerAndCancelsTheRest(t *testing.T) {
	atSite(t, func(s *site) {
		var started atomic.Pointer[[]worker.Child]
		s.work(runs(func(ctx context.Context) error {
			children, err := worker.StartAll(ctx, "offer", []worker.ChildTask{
				{Function: "echo", Delay: 20 * time.Second}, {Function: "echo", Delay: 10 * time.Second},
				{Function: "echo", Delay: time.Minute}, {Function: "echo", Delay: time.Minute, Detach: true},
			})
			if err != nil {
				return err
			}
			started.Store(&children)
			if winner, err := worker.WaitAny(ctx, "first", children...); winner != children[1] {
				return errors.Join(err, fmt.Errorf("the winner is %v", winner))
			}
			return errorOf(children[0].Result(ctx))
		}), worker.Options{})
		s.begin("")
		s.wantResult("ok")
		children := *started.Load()
		s.ok(errorOf(s.Wait(s.Context(), children[3].ID)))
		info, err := s.Get(s.Context(), children[2].ID)
		if e, ok := errors.AsType[*client.Error](info.Err); !ok || e.Reason != "PARENT_FINISHED" {
			s.Errorf("the open child: got %+v, %v", info, err)
		}
	})
}

func TestCall_ChildFailsOnAPlainWorker_RetryOfTheParentRepeatsIt(t *testing.T) {
	atSite(t, func(s *site) {
		var tried atomic.Bool
		s.work(worker.Handlers{"pay": func(context.Context, worker.Task) ([]byte, error) {
			if !tried.Swap(true) {
				return nil, worker.Fail("DECLINED", errors.New("no funds"))
			}
			return nil, nil
		}}, worker.Options{Text: true})
		s.work(runs(func(ctx context.Context) error {
			return errorOf(typed.Define[int, struct{}]("pay").Call(ctx, "pay", 40, worker.ChildTask{}))
		}), worker.Options{})
		s.begin("")
		s.wantFailure("DEPENDENCY_FAILED", "DECLINED: no funds")
		s.ok(errorOf(s.RetryTask(s.Context(), "run")))
		s.wantResult("ok")
	})
}

func TestCall_ManualChildExpires_IsAnErrorThatTheHandlerCanTake(t *testing.T) {
	atSite(t, func(s *site) {
		s.work(runs(func(ctx context.Context) error {
			_, err := worker.Call(ctx, "ask", worker.ChildTask{Function: "echo", Manual: true, TTL: time.Minute})
			if e, ok := errors.AsType[*worker.ChildError](err); ok && e.State == "EXPIRED" {
				return nil
			}
			return errors.Join(err, errors.New("the child has not expired"))
		}), worker.Options{})
		s.begin("")
		s.wantResult("ok")
	})
}

func TestCall_InManyGoroutines_ReturnsEachItsResult(t *testing.T) {
	atSite(t, func(s *site) {
		s.work(runs(func(ctx context.Context) error {
			g, ctx := errgroup.WithContext(ctx)
			for i := range 30 {
				g.Go(func() error {
					got, err := typed.Define[int, int]("echo").Call(ctx, fmt.Sprint(i), i, worker.ChildTask{})
					if err == nil && got != i {
						return fmt.Errorf("call %d got %d", i, got)
					}
					return err
				})
			}
			return g.Wait()
		}), worker.Options{})
		s.begin("")
		s.wantResult("ok")
	})
}

func TestChildren_TenTimesAsMany_CostAboutTenTimesAsMuch(t *testing.T) {
	testkit.Long(t)
	part := worker.ChildTask{Function: "part"}
	// A shape returns how many children it has gone through.
	for name, shape := range map[string]func(ctx context.Context, n int) (int, error){
		"WaitAll": func(ctx context.Context, n int) (int, error) {
			children, err := worker.StartAll(ctx, "part", slices.Repeat([]worker.ChildTask{part}, n))
			return n, errors.Join(err, errorOf(worker.WaitAll(ctx, children...)))
		},
		"Result of each": func(ctx context.Context, n int) (int, error) {
			children, err := worker.StartAll(ctx, "part", slices.Repeat([]worker.ChildTask{part}, n))
			for i := 0; i < n && err == nil; i++ {
				_, err = children[i].Result(ctx)
			}
			return n, err
		},
		"Call after Call": func(ctx context.Context, n int) (i int, err error) {
			for ; i < n && err == nil; i++ {
				_, err = worker.Call(ctx, fmt.Sprint(i), part)
			}
			return i, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			var replayed [2]atomic.Int64
			var changes [2]int64
			for i, n := range []int{100, 1000} {
				atSite(t, func(s *site) {
					s.work(worker.Handlers{"part": func(context.Context, worker.Task) ([]byte, error) {
						time.Sleep(time.Second)
						return nil, nil
					}}, worker.Options{})
					s.work(runs(func(ctx context.Context) error {
						passed, err := shape(ctx, n)
						replayed[i].Add(int64(passed))
						return err
					}), worker.Options{})
					s.begin("")
					o := s.wantResult("ok")
					changes[i] = s.store.changes.Load()
					s.Logf("%d children: %d attempts went through %d children, with %d changes in the store", n, o.Attempt, replayed[i].Load(), changes[i])
				})
			}
			if changes[1] > 12*changes[0] || replayed[1].Load() > 25*replayed[0].Load() { // the larger run may have one attempt more
				t.Error("the cost grows faster than the run")
			}
		})
	}
}

func TestChildTask_Fields_AreThoseOfADurableTask(t *testing.T) {
	for want := range reflect.TypeFor[client.DurableTask]().Fields() {
		if want.Name == "ID" || want.Name == "After" { // a child has a name, and its parent waits for others
			continue
		}
		if got, ok := reflect.TypeFor[worker.ChildTask]().FieldByName(want.Name); !ok || !want.Type.AssignableTo(got.Type) {
			t.Errorf("ChildTask lacks %s", want.Name)
		}
	}
}
