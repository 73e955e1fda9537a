package cluster

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
)

// logged starts two balancers, and returns the second one with its log. Read the log only
// after end.
func logged(t *testing.T, test func(a, b *balancer, log *bytes.Buffer)) {
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		var log bytes.Buffer
		a := startBalancer(t, s, Options{})
		b := startBalancer(t, s.Share(), Options{Log: slog.New(slog.NewTextHandler(&log, nil))})
		a.enqueue(t, "t")
		time.Sleep(20 * time.Second)
		test(a, b, &log)
	})
}

func wantLines(t *testing.T, log *bytes.Buffer, want ...string) {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(log.String()), "\n")
	if log.Len() == 0 {
		lines = nil
	}
	if len(lines) != len(want) {
		t.Fatalf("the log has %d lines, want %d:\n%s", len(lines), len(want), log)
	}
	for i, w := range want {
		if !strings.Contains(lines[i], w) {
			t.Errorf("line %d is %s, want %s", i, lines[i], w)
		}
	}
}

func TestLog_BalancerDies_BeginAndEndOfTheAdoption(t *testing.T) {
	logged(t, func(a, b *balancer, log *bytes.Buffer) {
		a.kill()
		time.Sleep(10 * time.Second)
		if s := b.c.Sharing(); s.AdoptedSilent != 1 || s.AdoptedReleased != 0 || len(s.Held) != 2 || s.LastBeat < 0 || s.LastBeat > 2*time.Second {
			t.Errorf("%+v", s)
		}
		b.end()
		wantLines(t, log, "level=INFO msg=\"adopting the tasks of another balancer\" balancer=balancer-1 journal=1", `level=WARN msg="tasks adopted from a balancer that has died or hangs" balancer=balancer-1 journal=1 tasks=1`)
	})
}

func TestLog_BalancerStops_BeginAndEndOfTheAdoption(t *testing.T) {
	logged(t, func(a, b *balancer, log *bytes.Buffer) {
		a.end()
		if err := a.c.Release(context.WithoutCancel(t.Context())); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		if s := b.c.Sharing(); s.AdoptedSilent != 0 || s.AdoptedReleased != 1 {
			t.Errorf("%+v", s)
		}
		b.end()
		wantLines(t, log, "level=INFO msg=\"adopting the tasks of another balancer\"", `level=INFO msg="tasks adopted from a balancer that has stopped"`)
	})
}

// The dispatcher logs that the store fails, and that it works again.
func TestLog_StoreIsAway_NoFurtherLines(t *testing.T) {
	logged(t, func(a, b *balancer, log *bytes.Buffer) {
		a.store.cut.Store(true)
		b.store.cut.Store(true)
		time.Sleep(time.Minute)
		if s := b.c.Sharing(); s.LastBeat < time.Minute {
			t.Errorf("the last beat was %v ago, want over a minute", s.LastBeat)
		}
		a.store.cut.Store(false)
		b.store.cut.Store(false)
		time.Sleep(10 * time.Second)
		b.end()
		wantLines(t, log)
	})
}

func TestLog_OnlyBeatsFail_OneLineEach(t *testing.T) {
	logged(t, func(a, b *balancer, log *bytes.Buffer) {
		b.store.mute.Store(true)
		time.Sleep(12 * time.Second)
		b.store.mute.Store(false)
		time.Sleep(3 * time.Second)
		b.end()
		wantLines(t, log, "level=WARN msg=\"this balancer can write to the store, but not renew its tasks there", "level=INFO")
	})
}

func TestLog_Fenced_OneLine(t *testing.T) {
	logged(t, func(a, b *balancer, log *bytes.Buffer) {
		b.store.cut.Store(true)
		time.Sleep(20 * time.Second)
		b.store.cut.Store(false)
		b.ended.Wait()
		if b.err != task.ErrFenced || !b.c.Sharing().Fenced {
			t.Errorf("Run returned %v, and the balancer reports %+v", b.err, b.c.Sharing())
		}
		wantLines(t, log, "level=ERROR msg=\"this balancer was silent for too long")
	})
}
