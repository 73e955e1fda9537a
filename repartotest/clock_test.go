package repartotest_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/test/testkit"
	"reparto/repartotest"
	"reparto/worker"
	"reparto/worker/typed"
)

func TestStart_InsideSynctest_LetsADayPass(t *testing.T) {
	testkit.Long(t)
	synctest.Test(t, func(t *testing.T) {
		var ticks, attempts, woken atomic.Int32
		tick, flaky, nap := typed.DefineJob[int]("tick"), typed.DefineJob[int]("flaky"), typed.DefineJob[int]("nap")
		b := repartotest.Start(t)
		b.Work(worker.Merge(
			tick.Handlers(func(context.Context, worker.Task, int) error { ticks.Add(1); return nil }),
			flaky.Handlers(func(context.Context, worker.Task, int) error { attempts.Add(1); return errors.New("no") }),
			nap.Handlers(func(ctx context.Context, _ worker.Task, _ int) error {
				err := worker.Sleep(ctx, "nap", 12*time.Hour)
				if err == nil {
					woken.Add(1)
				}
				return err
			}),
		), worker.Options{Log: slog.New(slog.DiscardHandler)})
		c := b.Client()
		_, flakyErr := flaky.Enqueue(t.Context(), c, 0)
		_, napErr := nap.Enqueue(t.Context(), c, 0, typed.Options{Delay: 12 * time.Hour})
		tickErr := tick.Schedule(t.Context(), c, 0, typed.Schedule{Every: time.Hour})
		if err := errors.Join(flakyErr, napErr, tickErr); err != nil {
			t.Fatal(err)
		}
		time.Sleep(24*time.Hour - time.Minute)
		if woken.Load() != 0 {
			t.Error("the sleep has ended early")
		}
		time.Sleep(2 * time.Minute)
		if ticks.Load() != 24 || attempts.Load() != 20 || woken.Load() != 1 {
			t.Errorf("%d ticks, %d attempts, %d woken; want 24, 20, 1", ticks.Load(), attempts.Load(), woken.Load())
		}
	})
}

func TestFinish_InsideSynctest_WaitsOutASleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nap, b, began := typed.DefineJob[int]("nap"), repartotest.Start(t), time.Now()
		b.Work(nap.Handlers(func(ctx context.Context, _ worker.Task, _ int) error {
			return worker.Sleep(ctx, "nap", time.Hour)
		}), worker.Options{})
		id, err := nap.Enqueue(t.Context(), b.Client(), 0, typed.Options{Delay: time.Hour})
		err = errors.Join(err, b.Finish(t.Context(), id))
		if took := time.Since(began).Round(time.Minute); err != nil || took != time.Hour {
			t.Errorf("got %v after %v; want only the hour of the sleep", err, took)
		}
	})
}

func TestSchedule_InsideSynctest_EnqueuesEachHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := repartotest.Start(t)
		b.Work(SendMail.Handlers(sendMail))
		err := SendMail.Schedule(t.Context(), b.Client(), Mail{To: "ada@example.com"}, typed.Schedule{Every: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(3*time.Hour + time.Minute)
		if mails := repartotest.Enqueued(t.Context(), b, SendMail); len(mails) != 3 {
			t.Errorf("got %d mails; want 3", len(mails))
		}
	})
}
