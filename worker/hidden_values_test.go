package worker_test

import (
	"context"
	"fmt"
	"math/big"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"reparto/client"
	"reparto/worker"
	"reparto/worker/typed"
)

type money struct{ cents int }

type invoice struct {
	Customer string
	Amount   money
}

func TestStep_TypeWouldLoseData_FailsTheAttemptBeforeItsFunction(t *testing.T) {
	var charges atomic.Int32
	charge := func(context.Context) (invoice, error) {
		charges.Add(1)
		return invoice{Amount: money{1999}}, nil
	}
	for name, save := range map[string]func(context.Context) error{
		"step":       func(ctx context.Context) error { return errorOf(worker.Step(ctx, "charge", charge)) },
		"checkpoint": func(ctx context.Context) error { return worker.Checkpoint(ctx, "charge", invoice{}) },
		"cursor":     func(ctx context.Context) error { return errorOf(worker.Saved[invoice](ctx, "charge")) },
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				s.work(runs(func(ctx context.Context) error {
					if err := save(ctx); !strings.Contains(fmt.Sprint(err), "money has only unexported fields") {
						t.Errorf("the handler has got %v", err)
					}
					_ = worker.Do(ctx, "fallback", func(ctx context.Context) error { return errorOf(charge(ctx)) })
					return nil
				}), worker.Options{})
				s.begin("")
				s.wantFailure("STEP_VALUE_INVALID", "invoice.Amount would arrive empty")
				if charges.Load() != 0 {
					t.Error("the function of a step has run")
				}
			})
		})
	}
}

func TestStep_TypeWouldLoseData_ReplaysWhatIsSavedAndContinuesOnceMended(t *testing.T) {
	type mended struct{ Amount struct{ Cents int } }
	version := func(next func(context.Context) error) worker.Handlers {
		return worker.Handlers{"run": worker.RetryByDefault(func(ctx context.Context, t worker.Task) ([]byte, error) {
			if t.Attempt == 1 { // as a release that had no check has saved it
				_ = save(ctx, "old", map[string]any{"Customer": "acme", "Amount": struct{}{}})
				return nil, worker.Snooze(time.Second)
			}
			old, err := worker.Step(ctx, "old", func(context.Context) (invoice, error) { panic("it is saved") })
			if err != nil {
				return nil, worker.Fatal(err)
			}
			return []byte(old.Customer), next(ctx)
		})}
	}
	atSite(t, func(s *site) {
		faulty := s.work(version(func(ctx context.Context) error { return save(ctx, "new", invoice{}) }), worker.Options{})
		s.ok(errorOf(s.Enqueue(s.Context(), client.DurableTask{Function: "run", ID: "run", MaxAttempts: 20})))
		time.Sleep(3 * time.Second)
		faulty.stop()
		s.work(version(func(ctx context.Context) error { return save(ctx, "new", mended{}) }), worker.Options{})
		s.wantResult("acme")
	})
}

func TestHandlers_ResultWouldLoseData_Panic(t *testing.T) {
	bill := func(context.Context, worker.Task, int) ([]invoice, error) { return nil, nil }
	for name, register := range map[string]func(){
		"JSON":     func() { worker.JSON(bill) },
		"function": func() { typed.Define[int, []invoice]("bill").Handlers(bill) },
		"job":      func() { typed.DefineJobWithResult[int, []invoice]("bill").Handlers(bill) },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if text := fmt.Sprint(recover()); !strings.Contains(text, "invoice.Amount would arrive empty") {
					t.Errorf("the panic is %s", text)
				}
			}()
			register()
		})
	}
}

func TestJSON_ResultNeedsAPointerMethod_KeepsItsData(t *testing.T) {
	h := worker.JSON(func(context.Context, worker.Task, any) (big.Int, error) { return *big.NewInt(1999), nil })
	if result, err := h(t.Context(), worker.Task{}); string(result) != "1999" {
		t.Errorf("got %s, %v", result, err)
	}
}

func TestJSON_AnotherLanguageSendsWhatTheTypeWouldDrop_IsRefused(t *testing.T) {
	sent := []byte(`{"Customer":"acme","Amount":{"cents":1999}}`)
	h := worker.JSON(func(context.Context, worker.Task, invoice) (int, error) { panic("it has run") })
	_, asPayload := h(t.Context(), worker.Task{Payload: sent})
	_, asResult := typed.Define[int, invoice]("invoice").Result(client.Outcome{Result: sent}, nil)
	_, asInput := worker.InputsJSON[invoice](worker.Task{Inputs: []worker.Input{{Result: sent}}})
	for _, err := range []error{asPayload, asResult, asInput} {
		if !strings.Contains(fmt.Sprint(err), "invoice.Amount would arrive empty") {
			t.Errorf("got %v", err)
		}
	}
}
