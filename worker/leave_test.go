package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/internal/test/testkit"
)

func TestDrain_AssignedTasks_Finish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, g := newBalancer(t), newGate()
		w := start(t, b, Handlers{"g": g.handle}, Options{Slots: 1, Prefetch: 1})
		k := b.accept(t)
		k.assign("g", 1, 2)
		<-g.entered
		w.stop()
		k.awaitDrain()
		k.sendDrain(0)
		time.Sleep(time.Minute)
		w.wantRunning()
		close(g.open)
		wantResult(t, k.answer(), 1, "done")
		wantResult(t, k.answer(), 2, "done") // it waited for the slot and then ran
		if err := k.awaitEnd(); err.Error() != "EOF" {
			t.Errorf("left with %v, want its side closed", err)
		}
		k.end <- nil
		w.wantNil()
	})
}

func TestLeave_Connected_WaitsForBalancersDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBalancer(t)
		w := start(t, b, Handlers{"echo": echo}, Options{})
		k := b.accept(t)
		w.stop()
		k.awaitDrain()
		k.assign("echo", 3) // sent before the balancer received the Drain
		wantResult(t, k.answer(), 3, "in")
		w.wantRunning()
		k.sendDrain(0)
		k.awaitEnd()
		w.wantNil() // although the balancer does not end the stream
	})
}

func TestLeave_DrainTimeout_CancelsHandlers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, g := newBalancer(t), newGate()
		w := start(t, b, Handlers{"g": g.handle}, Options{Slots: 1, Prefetch: 1, DrainTimeout: 5 * time.Second})
		k := b.accept(t)
		k.assign("g", 1, 2)
		<-g.entered
		w.stop()
		began := time.Now()
		k.awaitDrain()
		k.sendDrain(0)
		wantFailure(t, k.answer(), "CANCELLED")
		wantFailure(t, k.answer(), "CANCELLED")
		k.awaitEnd()
		k.end <- nil
		w.wantNil()
		if took := time.Since(began); took != 5*time.Second {
			t.Errorf("took %v", took)
		}
	})
}

func TestDrainTimeout_HandlerIgnoresCancel_Returns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, g := newBalancer(t), newGate()
		w := start(t, b, Handlers{"g": g.handleUntilOpen}, Options{Slots: 2, DrainTimeout: 5 * time.Second})
		k := b.accept(t)
		k.assign("g", 1, 2, 3)
		w.stop()
		began := time.Now()
		k.awaitDrain()
		k.sendDrain(0)
		err := w.result()
		if took := time.Since(began); took != 6*time.Second {
			t.Errorf("left after %v", took)
		}
		if err == nil || !strings.Contains(err.Error(), "2 handlers did not stop") || !strings.Contains(err.Error(), "2 tasks were left unanswered") {
			t.Errorf("Run returned %v", err)
		}
		close(g.open) // otherwise the handlers' goroutines would outlive the test
	})
}

func TestDrainTimeout_DrainNotAcknowledged_IsNoError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBalancer(t)
		w := start(t, b, Handlers{"echo": echo}, Options{DrainTimeout: 5 * time.Second})
		b.accept(t)
		w.stop()
		w.wantNil()
	})
}

func TestLeave_SessionBreaks_DeliversOverNewSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, g := newBalancer(t), newGate()
		w := start(t, b, Handlers{"g": g.handle}, Options{Slots: 4})
		k := b.accept(t)
		k.assign("g", 1)
		<-g.entered
		b.down()
		synctest.Wait()
		w.stop()
		time.Sleep(time.Minute) // without DrainTimeout the handler has no limit
		w.wantRunning()
		close(g.open)
		synctest.Wait()
		b.up()
		began := time.Now()
		k = b.accept(t)
		if took := time.Since(began); took > 1300*time.Millisecond {
			t.Errorf("a leaving worker waited %v with its results", took)
		}
		if got := k.register.GetSlots(); got != 1 {
			t.Errorf("a leaving worker with one task asks for %d slots", got)
		}
		k.awaitDrain()
		wantResult(t, k.answer(), 1, "done")
		k.sendDrain(0)
		k.awaitEnd()
		k.end <- nil
		w.wantNil()
	})
}

func TestLeave_NoConnection_GivesUp(t *testing.T) {
	for _, drainTimeout := range []time.Duration{0, 20 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			b, g := newBalancer(t), newGate()
			w := start(t, b, Handlers{"g": g.handle}, Options{Slots: 4, DrainTimeout: drainTimeout})
			k := b.accept(t)
			k.assign("g", 1)
			<-g.entered
			b.down()
			synctest.Wait()
			close(g.open)
			synctest.Wait()
			w.stop()
			began := time.Now()
			err := w.result()
			if err == nil || !strings.Contains(err.Error(), "1 tasks were left unanswered") {
				t.Errorf("Run returned %v", err)
			}
			const lost = "the results of 1 finished tasks were not delivered, so these may run again: no connection to the"
			if !strings.Contains(fmt.Sprint(err), lost) {
				t.Errorf("Run returned %v", err)
			}
			if took := time.Since(began); took < 10*time.Second || took > 22*time.Second {
				t.Errorf("with DrainTimeout %v it took %v", drainTimeout, took)
			}
		})
	}
}

func TestRun_EndsWithoutConnection_LogsOnlyFinishedTasksAsUndelivered(t *testing.T) {
	for name, want := range map[string]string{"stopped": "no connection to the balancer", "refused": "reconnecting can't help"} {
		synctest.Test(t, func(t *testing.T) {
			var log testkit.Output
			b, finishes, hangs := newBalancer(t), newGate(), newGate()
			fails := func(context.Context, Task) ([]byte, error) {
				<-finishes.open
				return nil, errors.New("a failure is a result too")
			}
			handlers := Handlers{"finishes": finishes.handle, "hangs": hangs.handle, "fails": fails}
			w := start(t, b, handlers, Options{Slots: 3, DrainTimeout: time.Second, Log: log.Logger(slog.LevelError)})
			k := b.accept(t)
			k.assign("finishes", 1)
			k.assign("hangs", 2)
			k.assign("fails", 3)
			<-finishes.entered
			<-hangs.entered
			synctest.Wait()
			b.hold(k)
			synctest.Wait()
			close(finishes.open)
			synctest.Wait()
			if name == "stopped" {
				w.stop()
			} else {
				b.awaitRegistration(t).end <- refused(codes.PermissionDenied, "FUNCTION")
			}
			if w.result() == nil {
				t.Errorf("%s: Run returned nil", name)
			}
			if !regexp.MustCompile(`undelivered results; their tasks may run again.* count=2 why=.*` + want).MatchString(log.String()) {
				t.Errorf("%s: the log has\n%s", name, &log)
			}
		})
	}
}

func TestLeave_IdleAndDisconnected_ReturnsPromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBalancer(t)
		b.down()
		w := start(t, b, Handlers{"echo": echo}, Options{})
		time.Sleep(time.Minute)
		w.wantRunning()
		w.stop()
		began := time.Now()
		w.wantNil()
		if took := time.Since(began); took > 300*time.Millisecond {
			t.Errorf("took %v to leave", took)
		}
	})
}

func TestRun_ErrorWithHungHandler_WaitsForHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, g := newBalancer(t), newGate()
		w := start(t, b, Handlers{"g": g.handleUntilOpen}, Options{})
		k := b.accept(t)
		k.assign("g", 1)
		<-g.entered
		k.end <- refused(codes.PermissionDenied, "FUNCTION")
		time.Sleep(time.Hour)
		w.wantRunning()
		close(g.open)
		if err := w.result(); status.Code(err) != codes.PermissionDenied {
			t.Errorf("Run returned %v", err)
		}
	})
}

func TestLeave_SilentBalancer_GivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, g := newBalancer(t), newGate()
		w := start(t, b, Handlers{"g": g.handle}, Options{})
		k := b.accept(t)
		k.assign("g", 1)
		<-g.entered
		b.hold(k)
		w.stop()
		synctest.Wait()
		close(g.open)
		b.awaitRegistration(t).end <- status.Error(codes.Unavailable, "later") // the worker connected while the handler ran
		k = b.awaitRegistration(t)
		began := time.Now()
		time.Sleep(5 * time.Second)
		k.end <- status.Error(codes.Unavailable, "later")
		b.awaitRegistration(t) // this time the balancer does not answer
		if err := w.result(); err == nil || !strings.Contains(err.Error(), "no connection to deliver results on") {
			t.Errorf("Run returned %v", err)
		}
		if took := time.Since(began); took > 10*time.Second || took < 9*time.Second {
			t.Errorf("took %v", took)
		}
	})
}

func TestDrain_BalancerReachable_Continues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, open := newBalancer(t), make(chan struct{})
		w := start(t, b, Handlers{"big": func(context.Context, Task) ([]byte, error) {
			<-open
			return make([]byte, 600<<10), nil // a frame holds only one
		}}, Options{Slots: 3})
		k := b.accept(t)
		k.assign("big", 1, 2, 3)
		synctest.Wait()
		b.hold(k)
		close(open)
		synctest.Wait()
		w.stop()
		b.ignoresFrames.Store(true)
		k = b.accept(t)              // the first result is stuck in transit, the second in Send
		time.Sleep(14 * time.Second) // longer than deliveryTimeout
		b.ignoresFrames.Store(false)
		k.end <- status.Error(codes.Unavailable, "bye")
		k = b.accept(t)
		if n := len(k.register.GetRunning()); n != 3 {
			t.Errorf("lists %d tasks as running, want those whose result was not acknowledged", n)
		}
		k.awaitDrain()
		for range 3 {
			if r := k.answer(); len(r.GetResult()) != 600<<10 {
				t.Errorf("answered with %d bytes", len(r.GetResult()))
			}
		}
		k.sendDrain(0)
		k.awaitEnd()
		k.end <- nil
		w.wantNil()
	})
}

func TestLeave_DuringDial_ReturnsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBalancer(t)
		b.hangs.Store(true)
		w := start(t, b, Handlers{"echo": echo}, Options{})
		time.Sleep(time.Second)
		w.stop()
		began := time.Now()
		w.wantNil()
		if took := time.Since(began); took > 0 {
			t.Errorf("took %v to leave", took)
		}
	})
}

func TestLeave_HandlersRun_LogsOnceWhatItWaitsFor(t *testing.T) {
	for tasks, want := range map[int]int{0: 0, 2: 1} {
		synctest.Test(t, func(t *testing.T) {
			var log testkit.Output
			b, g := newBalancer(t), newGate()
			w := start(t, b, Handlers{"g": g.handle}, Options{Slots: 2, Log: log.Logger(slog.LevelInfo)})
			k := b.accept(t)
			for token := range tasks {
				k.assign("g", uint64(token+1))
			}
			synctest.Wait()
			w.stop()
			k.awaitDrain()
			k.sendDrain(0)
			synctest.Wait()
			close(g.open)
			for range tasks {
				k.answer()
			}
			k.awaitEnd()
			w.wantNil()
			text := log.String()
			details := "unfinished_tasks=2 functions=g undelivered_results=0 drain_timeout=none"
			if strings.Count(text, "the worker is stopping") != want || strings.Count(text, details) != want {
				t.Errorf("with %d tasks, the log is:\n%s", tasks, text)
			}
		})
	}
}
