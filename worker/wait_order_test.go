package worker_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"reparto/client"
	"reparto/worker"
)

func (s *site) signal(name string) {
	s.Helper()
	s.ok(errorOf(s.Send(s.Context(), "run", client.Signal{Name: name})))
}

// after is a child that ends after so many seconds. It fails if that number is odd.
func after(seconds int) worker.ChildTask {
	return worker.ChildTask{Function: "after", Payload: make([]byte, seconds)}
}

// outage runs h until it waits, stops its worker from second 5 to second 60, and sends signals at the given seconds.
func (s *site) outage(h worker.Handler, signals map[int]string) {
	s.work(worker.Handlers{"after": func(_ context.Context, t worker.Task) ([]byte, error) {
		if time.Sleep(time.Duration(len(t.Payload)) * time.Second); len(t.Payload)%2 == 1 {
			return nil, worker.Fatal(errDown)
		}
		return nil, nil
	}}, worker.Options{Slots: 4})
	first := s.work(worker.Handlers{"run": h}, worker.Options{})
	s.begin("")
	for second := range 60 {
		if second == 5 {
			first.stop()
		}
		if name := signals[second]; name != "" {
			s.signal(name)
		}
		time.Sleep(time.Second)
	}
	s.work(worker.Handlers{"run": h}, worker.Options{})
}

func TestWaits_EndDuringAnOutage_ReturnInThatOrder(t *testing.T) {
	kinds := []string{"sleep", "child", "failure", "signal", "timeout", "any"}
	for shift := range kinds {
		order := slices.Concat(kinds[shift:], kinds[:shift])
		second := func(kind string) int { return 10 + 4*slices.Index(order, kind) }
		wait := func(ctx context.Context, kind string) error {
			length := time.Duration(second(kind)) * time.Second
			switch kind {
			case "sleep":
				return worker.Sleep(ctx, kind, length)
			case "child":
				return errorOf(worker.Call(ctx, kind, after(second(kind))))
			case "failure":
				return errorOf(worker.Call(ctx, kind, after(second(kind)+1)))
			case "signal":
				return errorOf(worker.ReceiveAny(ctx, kind, "a", "b"))
			case "timeout":
				return errorOf(worker.Receive(worker.WithWaitTimeout(ctx, length), kind, "late"))
			}
			child, err := worker.Start(ctx, "only", after(second(kind)))
			return errors.Join(err, errorOf(worker.WaitAny(ctx, kind, child)))
		}
		atSite(t, func(s *site) {
			s.outage(func(ctx context.Context, _ worker.Task) ([]byte, error) {
				ended := make(chan string)
				for _, kind := range kinds {
					go func() {
						_ = wait(ctx, kind) // a suspension counts whatever the handler returns
						ended <- kind
					}()
				}
				var got []string
				for range kinds {
					got = append(got, <-ended)
				}
				return []byte(strings.Join(got, " ")), nil
			}, map[int]string{second("signal"): "b", 50: "late"})
			s.wantResult(strings.Join(order, " "))
		})
	}
}

func TestWaits_FirstToEndIsMadeLast_StillWins(t *testing.T) {
	atSite(t, func(s *site) {
		s.outage(func(ctx context.Context, _ worker.Task) ([]byte, error) {
			ended := make(chan string, 2)
			for _, length := range []time.Duration{20 * time.Second, 10 * time.Second} {
				go func() { ended <- fmt.Sprint(length, worker.Sleep(ctx, length.String(), length)) }()
				time.Sleep(5 * time.Millisecond)
			}
			return []byte(<-ended), nil
		}, nil)
		s.wantResult("10s <nil>")
	})
}

func TestWaitTimeout_PassesDuringAnOutage_WinsOnlyIfItCameFirst(t *testing.T) {
	for name, wait := range map[string]func(ctx context.Context, second int) error{
		"receive": func(ctx context.Context, _ int) error { return errorOf(worker.Receive(ctx, "w", "go")) },
		"call":    func(ctx context.Context, second int) error { return errorOf(worker.Call(ctx, "w", after(second))) },
		"all": func(ctx context.Context, second int) error {
			children, err := worker.StartAll(ctx, "c", []worker.ChildTask{after(second), after(8)})
			return errors.Join(err, errorOf(worker.WaitAll(ctx, children...)))
		},
		"any": func(ctx context.Context, second int) error {
			children, err := worker.StartAll(ctx, "c", []worker.ChildTask{after(40), after(second)})
			first, late := worker.WaitAny(ctx, "w", children...)
			if first.Name == "c/0" {
				t.Error("the later child has won")
			}
			return errors.Join(err, late)
		},
	} {
		for _, second := range []int{10, 11, 30, 31} {
			t.Run(fmt.Sprint(name, second), func(t *testing.T) {
				atSite(t, func(s *site) {
					s.outage(func(ctx context.Context, _ worker.Task) ([]byte, error) {
						err := wait(worker.WithWaitTimeout(ctx, 20*time.Second), second)
						late := errors.Is(err, worker.ErrWaitTimeout)
						return fmt.Append(nil, late), worker.Sleep(ctx, "replay", time.Second)
					}, map[int]string{second: "go"})
					s.wantResult(fmt.Sprint(second > 20))
				})
			})
		}
	}
}

func TestReceive_RacesOverABurst_LoseNoSignal(t *testing.T) {
	burst := strings.Fields("remove add add remove add remove")
	atSite(t, func(s *site) {
		s.begin("")
		for _, name := range burst {
			s.signal(name)
		}
		s.work(worker.Handlers{"run": func(ctx context.Context, _ worker.Task) ([]byte, error) {
			var got []string
			for turn := range burst {
				ctx, cancel := context.WithCancel(ctx)
				ended := make(chan string, 2)
				for _, name := range []string{"add", "remove"} {
					go func() {
						signal, _ := worker.ReceiveAny(ctx, fmt.Sprint(name, turn), name)
						ended <- signal.Name
					}()
				}
				got = append(got, <-ended)
				cancel()
			}
			return fmt.Append(nil, got), nil
		}}, worker.Options{})
		s.wantResult(fmt.Sprint(burst))
	})
}

func TestReceive_BesideALongStep_HearsWithinASecond(t *testing.T) {
	atSite(t, func(s *site) {
		s.work(runs(func(ctx context.Context) error {
			var writing sync.WaitGroup
			defer writing.Wait()
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			writing.Go(func() {
				_ = worker.Do(ctx, "write", func(ctx context.Context) error {
					<-ctx.Done()
					return ctx.Err()
				})
			})
			return errorOf(worker.Receive(ctx, "stop", "stop"))
		}), worker.Options{})
		s.begin("")
		time.Sleep(3 * time.Minute)
		sent := time.Now()
		s.signal("stop")
		if s.wantResult("ok"); time.Since(sent) > time.Second {
			t.Errorf("it took %v", time.Since(sent))
		}
	})
}

func TestReceive_AnotherTaskIsQueued_OtherBranchGetsItsSecond(t *testing.T) {
	atSite(t, func(s *site) {
		s.begin("")
		time.Sleep(time.Second)
		s.ok(errorOf(s.Enqueue(s.Context(), client.DurableTask{Function: "echo", ID: "next"})))
		mailed := make(chan error, 1)
		asks := func(ctx context.Context) error {
			go func() {
				time.Sleep(900 * time.Millisecond)
				mailed <- worker.Do(ctx, "mail", func(context.Context) error { return nil })
			}()
			return errorOf(worker.Receive(ctx, "a", "a"))
		}
		s.work(runs(asks), worker.Options{})
		s.ok(<-mailed)
		s.ok(errorOf(s.Wait(s.Context(), "next")))
	})
}
