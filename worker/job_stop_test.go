package worker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/worker"
	"reparto/worker/typed"
)

// stoppable is the handler of a job, which returns its result. isFirst is true in the attempt that is stopped.
type stoppable = func(ctx context.Context, isFirst bool) string

// stopOnce runs a job whose first attempt is stopped after 2.5 s, by a "deploy" or a "timeout", and checks its result.
func stopOnce(t *testing.T, stop string, work stoppable, want string) {
	atSite(t, func(s *site) {
		h := runs(nil)
		h["run"] = worker.RetryByDefault(func(ctx context.Context, t worker.Task) ([]byte, error) {
			return []byte(work(ctx, t.Attempt == 1)), nil
		})
		task := client.DurableTask{Function: "run", ID: "run", MaxAttempts: 3}
		if stop == "timeout" {
			task.AttemptTimeout = 2500 * time.Millisecond
		}
		first := s.work(h, worker.Options{Slots: 2})
		s.ok(errorOf(s.Enqueue(s.Context(), task)))
		synctest.Wait()
		if stop == "deploy" {
			time.Sleep(1500 * time.Millisecond)
			first.stop()
		}
		s.work(h, worker.Options{Slots: 2})
		s.wantResult(want)
	})
}

func eachStop(t *testing.T, work stoppable, want string) {
	for _, stop := range []string{"deploy", "timeout"} {
		t.Run(stop, func(t *testing.T) { stopOnce(t, stop, work, want) })
	}
}

func TestResult_StopVoidsIt_LogsTheOperation(t *testing.T) {
	echo := typed.Define[int, int]("echo")
	for want, operation := range map[string]func(context.Context) error{
		"worker.Step":       func(ctx context.Context) error { return save(ctx, "row", 1) },
		"worker.Emit":       func(ctx context.Context) error { return worker.Emit(ctx, []byte("row")) },
		"client.Client.Get": func(ctx context.Context) error { return errorOf(client.FromContext(ctx).Get(ctx, "run")) },
		"typed.Function.Submit": func(ctx context.Context) error {
			return errorOf(echo.Submit(ctx, client.FromContext(ctx), 1))
		},
		"client.Client.SubmitFunc": func(ctx context.Context) error {
			ended := make(chan error)
			client.FromContext(ctx).SubmitFunc(ctx, client.Task{Function: "echo"}, func(_ client.Outcome, err error) {
				ended <- err
			})
			return <-ended
		},
	} {
		t.Run(want, func(t *testing.T) {
			log := logOfTimeout(t, func(ctx context.Context) error {
				_ = operation(ctx)
				return nil
			})
			place := `\S*_test.go:\d+`
			if want == "client.Client.SubmitFunc" {
				place = `""`
			}
			line := regexp.MustCompile(`result does not count.* task_id=run .* operation=` + want + ` called_at=` + place)
			if len(line.FindAllString(log, -1)) != 1 || strings.Count(log, "does not count") != 1 {
				t.Errorf("want one line that matches %s, got:\n%s", line, log)
			}
		})
	}
}

func TestResult_NoStopVoidsIt_LogsNoOperation(t *testing.T) {
	for name, afterStop := range map[string]func(context.Context) error{
		"a late result":    func(context.Context) error { return nil },
		"the step's error": func(ctx context.Context) error { return save(ctx, "row", 1) },
		"a call without the stop": func(ctx context.Context) error {
			return errorOf(client.FromContext(ctx).Get(context.WithoutCancel(ctx), "run"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			if log := logOfTimeout(t, afterStop); strings.Contains(log, "does not count") {
				t.Errorf("the log has:\n%s", log)
			}
		})
	}
}

// logOfTimeout returns the warnings of a worker whose handler calls afterStop when its only attempt has timed out.
func logOfTimeout(t *testing.T, afterStop func(context.Context) error) string {
	var log testkit.Output
	atSite(t, func(s *site) {
		w := s.work(runs(func(ctx context.Context) error {
			<-ctx.Done()
			return afterStop(ctx)
		}), worker.Options{Log: log.Logger(slog.LevelWarn)})
		task := client.DurableTask{Function: "run", ID: "run", MaxAttempts: 1, AttemptTimeout: time.Second}
		_, _ = s.Client.Run(s.Context(), task)
		w.stop()
	})
	return log.String()
}

func TestResult_OperationHasGivenTheStop_DoesNotCount(t *testing.T) {
	echo := worker.ChildTask{Function: "echo"}
	operations := map[string]func(context.Context) error{
		"step":       func(ctx context.Context) error { return save(ctx, "row", 1) },
		"checkpoint": func(ctx context.Context) error { return worker.Checkpoint(ctx, "row", 1) },
		"sleep":      func(ctx context.Context) error { return worker.Sleep(ctx, "row", 0) },
		"start":      func(ctx context.Context) error { return errorOf(worker.Start(ctx, "row", echo)) },
		"call":       func(ctx context.Context) error { return errorOf(worker.Call(ctx, "row", echo)) },
		"on abort":   func(ctx context.Context) error { return worker.OnAbort(ctx, "row", echo) },
		"inbox":      func(ctx context.Context) error { return errorOf(worker.CloseInbox(ctx, "row")) },
		"emit":       func(ctx context.Context) error { return worker.Emit(ctx, []byte("row")) },
		"start all": func(ctx context.Context) error {
			return errorOf(worker.StartAll(ctx, "row", []worker.ChildTask{echo}))
		},
		"enqueue": func(ctx context.Context) error {
			return errorOf(client.FromContext(ctx).Enqueue(ctx, client.DurableTask{Function: "echo"}))
		},
		"submit": func(ctx context.Context) error {
			return errorOf(client.FromContext(ctx).Submit(ctx, client.Task{Function: "echo"}))
		},
		"get": func(ctx context.Context) error { return errorOf(client.FromContext(ctx).Get(ctx, "run")) },
	}
	for name, operation := range operations {
		swallow := func(ctx context.Context, isFirst bool) string {
			if isFirst {
				<-ctx.Done()
			}
			return fmt.Sprint("bad row: ", operation(ctx) != nil)
		}
		t.Run(name, func(t *testing.T) {
			eachStop(t, swallow, "bad row: false")
		})
		t.Run(name+" inside a step", func(t *testing.T) {
			inStep := func(ctx context.Context, isFirst bool) string {
				summary, _ := worker.Step(ctx, "all", func(ctx context.Context) (string, error) {
					return swallow(ctx, isFirst), nil
				})
				return summary
			}
			eachStop(t, inStep, "bad row: false")
		})
	}
}

func TestResult_LastStepFailsWithTheStop_DoesNotCount(t *testing.T) {
	for name, notice := range map[string]func(context.Context){
		"by its context": func(ctx context.Context) { <-ctx.Done() },
		"by a socket's deadline": func(ctx context.Context) {
			deadline, _ := ctx.Deadline()
			select {
			case <-time.After(time.Until(deadline) - time.Microsecond):
			case <-ctx.Done():
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			importRow := func(ctx context.Context, isFirst bool) string {
				return fmt.Sprint(worker.Do(ctx, "row", func(ctx context.Context) error {
					if !isFirst {
						return nil
					}
					notice(ctx)
					return errors.New("i/o timeout")
				}))
			}
			eachStop(t, importRow, "<nil>")
		})
	}
}

func TestResult_NoOperationHasGivenTheStop_Counts(t *testing.T) {
	for name, work := range map[string]func(context.Context){
		"the handler uses its context": func(ctx context.Context) { <-ctx.Done() },
		"a step has succeeded before": func(ctx context.Context) {
			_ = save(ctx, "early", 1)
			<-ctx.Done()
		},
		"a step has failed before": func(ctx context.Context) {
			_ = worker.Do(ctx, "bad row", func(context.Context) error { return context.Canceled })
			<-ctx.Done()
		},
		"its own timeout has ended a call": func(ctx context.Context) {
			limited, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, _ = client.FromContext(ctx).Wait(limited, "run")
			<-ctx.Done()
		},
		"it logs after the stop": func(ctx context.Context) {
			<-ctx.Done()
			worker.Log(ctx, "sent")
			worker.ReportProgress(ctx, 100, "sent")
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachStop(t, func(ctx context.Context, isFirst bool) string {
				if !isFirst {
					return "a second invoice"
				}
				work(ctx)
				return "one invoice"
			}, "one invoice")
		})
	}
}

func TestStep_SiblingHasGotTheTimeout_IsStillSaved(t *testing.T) {
	var payments atomic.Int32
	pay := func(ctx context.Context) error {
		payments.Add(1)
		<-ctx.Done()
		time.Sleep(time.Millisecond)
		return nil
	}
	stopOnce(t, "timeout", func(ctx context.Context, isFirst bool) string {
		var branches sync.WaitGroup
		branches.Go(func() { _ = worker.Do(ctx, "pay", pay) })
		if isFirst {
			<-ctx.Done()
		}
		err := save(ctx, "row", 1)
		branches.Wait()
		return fmt.Sprint(payments.Load(), err)
	}, "1 <nil>")
}
