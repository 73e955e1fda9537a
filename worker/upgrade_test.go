package worker

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/feature"
)

func (b *balancer) wantNoRegistration(t *testing.T, d time.Duration) {
	t.Helper()
	time.Sleep(d)
	if len(b.sessions) > 0 {
		t.Fatal("the worker has registered")
	}
}

func TestRun_OldBalancer_RegistersOnceItIsUpgraded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBalancer(t)
		b.admin.old.Store(true)
		var log bytes.Buffer
		warnings := slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})
		w := start(t, b, Handlers{"echo": echo}, Options{Log: slog.New(warnings)})
		b.wantNoRegistration(t, 9*time.Second)
		if asked := b.admin.asked.Load(); asked != 5 {
			t.Errorf("it asked %d times in 9 s", asked)
		}
		b.admin.old.Store(false)
		k := b.accept(t)
		k.assign("echo", 1)
		wantResult(t, k.answer(), 1, "in")
		w.stop()
		k.closeNormally()
		w.wantNil()
		want := `level=ERROR msg="the balancer at passthrough:///balancer ` + feature.TooOld
		if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, want) {
			t.Errorf("the log is %q; want one line with %q", got, want)
		}
	})
}

func TestRun_MeetsAnOldBalancerAgain_LogsItAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBalancer(t)
		b.admin.old.Store(true)
		var log bytes.Buffer
		w := start(t, b, Handlers{"echo": echo}, Options{Log: slog.New(slog.NewTextHandler(&log, nil))})
		b.wantNoRegistration(t, 5*time.Second)
		b.admin.old.Store(false)
		k := b.accept(t)
		k.assign("echo", 1)
		k.answer()
		b.admin.old.Store(true)
		k.end <- errBroken
		b.wantNoRegistration(t, 5*time.Second)
		b.admin.old.Store(false)
		k = b.accept(t)
		w.stop()
		k.closeNormally()
		w.wantNil()
		if got := strings.Count(log.String(), feature.TooOld); got != 2 {
			t.Errorf("it is logged %d times:\n%s", got, &log)
		}
	})
}

func TestRun_StoppedAtAnOldBalancer_ReturnsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBalancer(t)
		b.admin.old.Store(true)
		w := start(t, b, Handlers{"echo": echo}, Options{Log: slog.New(slog.DiscardHandler)})
		b.wantNoRegistration(t, time.Second)
		stopped := time.Now()
		w.stop()
		w.wantNil()
		if took := time.Since(stopped); took != 0 {
			t.Errorf("it took %v", took)
		}
	})
}

func TestRun_ReconnectsToAnOldBalancer_LosesAndStartsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, g := newBalancer(t), newGate()
		w := start(t, b, Handlers{"echo": echo, "g": g.handle}, Options{Slots: 3, Log: slog.New(slog.DiscardHandler)})
		k := b.acceptKeeping(t)
		k.assign("g", 1)
		<-g.entered
		k.assign("echo", 2)
		k.answer()
		b.admin.old.Store(true)
		k.end <- errBroken
		b.wantNoRegistration(t, time.Minute)

		b.admin.old.Store(false) // a proxy passes the question and the stream to different balancers
		k = b.awaitRegistration(t)
		k.send(&pb.WorkResponse{
			Ack: &pb.Ack{Features: []string{"forward"}}, AssignTasks: []*pb.AssignTask{assignment("g", 3)},
			AckedTokens: []uint64{2}, CancelTasks: []*pb.CancelTask{{Token: 1, Reason: "SUPERSEDED"}},
		})
		if m := k.next(); m != nil {
			t.Errorf("the old balancer got %v", m)
		}

		k = b.accept(t)
		if claims := k.register.GetRunning(); len(claims) != 2 || len(g.entered) > 0 {
			t.Errorf("it claims %v, and has begun %d more tasks", claims, len(g.entered))
		}
		wantResult(t, k.answer(), 2, "in")
		close(g.open)
		wantResult(t, k.answer(), 1, "done")
		w.stop()
		k.closeNormally()
		w.wantNil()
	})
}
