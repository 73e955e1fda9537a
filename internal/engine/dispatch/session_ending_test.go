package dispatch

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Metrics and log distinguish the reasons for the end of a session.
func TestSessionEnd_EachCause_HasItsReason(t *testing.T) {
	detach := func(cause error) func(*Dispatcher, *session) {
		return func(_ *Dispatcher, s *session) { s.Detach(cause) }
	}
	for _, c := range []struct {
		name  string
		held  int // tasks that the session has when it ends
		end   func(*Dispatcher, *session)
		want  EndReason
		level slog.Level
	}{
		{"idle worker leaves", 0, detach(ErrLeft), EndLeft, slog.LevelInfo},
		{"draining worker leaves", 0, func(_ *Dispatcher, s *session) { s.Drain(); s.Detach(ErrLeft) }, EndLeft, slog.LevelInfo},
		{"draining worker leaves with a task", 1, func(_ *Dispatcher, s *session) { s.Drain(); s.Detach(ErrLeft) }, EndLeft, slog.LevelInfo},
		{"worker leaves with a task", 1, detach(ErrLeft), EndBroken, slog.LevelWarn},
		{"asked worker leaves", 0, func(d *Dispatcher, s *session) { d.DrainWorker("w"); s.Detach(ErrLeft) }, EndDrained, slog.LevelInfo},
		{"asked worker breaks", 0, func(d *Dispatcher, s *session) { d.DrainWorker("w"); s.Detach(ErrBroken) }, EndBroken, slog.LevelInfo},
		{"idle stream breaks", 0, detach(ErrBroken), EndBroken, slog.LevelInfo},
		{"stream breaks with tasks", 2, detach(ErrBroken), EndBroken, slog.LevelWarn},
		{"text worker is gone", 1, detach(ErrGone), EndBroken, slog.LevelWarn},
		{"unknown cause", 0, detach(nil), EndBroken, slog.LevelInfo},
		{"refused", 0, detach(fmt.Errorf("%w: %w", ErrRefused, context.Canceled)), EndRefused, slog.LevelWarn},
		{"replaced", 0, func(d *Dispatcher, s *session) {
			_, _ = d.Attach(Registration{WorkerID: "w", Slots: 1, Functions: []string{"g"}}) // the registration is valid
		}, EndReplaced, slog.LevelInfo},
		{"silent", 0, func(d *Dispatcher, s *session) { time.Sleep(4 * time.Second); s.Detach(ErrBroken) }, EndSilent, slog.LevelWarn},
		{"not reading", 1, func(d *Dispatcher, s *session) {
			for range 40 {
				time.Sleep(250 * time.Millisecond)
				s.Heard()
			}
		}, EndNotReading, slog.LevelWarn},
		{"balancer closes", 1, func(d *Dispatcher, s *session) { d.Close() }, EndStopping, slog.LevelInfo},
		{"worker leaves a balancer that stops", 0, func(d *Dispatcher, s *session) { _ = d.Drain(context.Background()); s.Detach(ErrLeft) }, EndStopping, slog.LevelInfo},
		{"stream is cut while the balancer stops", 0, func(d *Dispatcher, s *session) { _ = d.Drain(context.Background()); s.Detach(ErrBroken) }, EndStopping, slog.LevelInfo},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log bytes.Buffer
				d, err := Open(Options{Heartbeat: time.Second, SendLimit: 2 * time.Second, Log: slog.New(slog.NewTextHandler(&log, nil))})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(d.Close)
				ses := attach(t, d, "w", 4, "f")
				for i := range c.held {
					submit(t, d, newClient(), uint64(i), newTask("f", "x"))
				}
				if c.held > 0 {
					next(t, ses)
				}
				c.end(d, ses)
				synctest.Wait()
				<-ses.Ended()
				ended := d.Measures().SessionsEnded
				if len(ended) != len(EndReasons) {
					t.Errorf("%d reasons are counted, want all %d", len(ended), len(EndReasons))
				}
				for reason, n := range ended {
					if want := map[bool]int64{true: 1}[reason == c.want]; n != want {
						t.Errorf("%d sessions ended as %s, want %d", n, reason, want)
					}
				}
				d.Close()
				want := fmt.Sprintf("level=%v msg=\"worker left\" worker_id=w session_id=%s reason=%s held=%d", c.level, ses.ID(), c.want, c.held)
				if !strings.Contains(log.String(), want) {
					t.Errorf("the log has no %s:\n%s", want, &log)
				}
				cure := map[EndReason]string{EndSilent: "--heartbeat", EndNotReading: "--send-limit"}[c.want]
				if !strings.Contains(log.String(), cure) {
					t.Errorf("the log does not name %s:\n%s", cure, &log)
				}
			})
		})
	}
}

// A lost attempt counts once, whatever happens to its task. Attempts that end by
// themselves, or because the balancer stops, do not count.
func TestMeasures_LostAttempts_AreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := open(t, Options{})
		lost := func() (n int64) {
			for _, m := range d.Measures().Functions {
				n += m.Totals.Lost
			}
			return n
		}
		c := newClient()
		submit(t, d, c, 1, newTask("f", "1"))
		submit(t, d, c, 2, newTask("f", "2"))
		a := attach(t, d, "a", 2, "f")
		answer(a, next(t, a).Assign[0], "done")
		if n := lost(); n != 0 {
			t.Fatalf("%d attempts were lost before any worker was", n)
		}
		a.Detach(ErrGone)
		time.Sleep(time.Minute)
		if n := lost(); n != 1 {
			t.Fatalf("%d attempts were lost with the worker, want the one that ran", n)
		}
		b := attach(t, d, "b", 2, "f")
		time.Sleep(time.Second)
		next(t, b)
		d.Close()
		if n := lost(); n != 1 {
			t.Fatalf("%d attempts were lost after the balancer stopped, want 1", n)
		}
	})
}
