package session

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// way is the way of one balancer to the store.
type way struct {
	*dispatch.Dispatcher
	cut bool
}

var errCut = errors.New("no connection")

func (w *way) SwapSetting(ctx context.Context, s *task.Swap) error {
	if w.cut {
		return errCut
	}
	return w.Dispatcher.SwapSetting(ctx, s)
}

func (w *way) ReadSettings(ctx context.Context, r task.SettingRange) ([]task.Setting, error) {
	if w.cut {
		return nil, errCut
	}
	return w.Dispatcher.ReadSettings(ctx, r)
}

const token = "a-secret-token"

// balancers are two on one store. A user has signed in at a.
type balancers struct {
	t    *testing.T
	a, b *Sessions
	ofA  *way
	id   string
}

func signedIn(t *testing.T, test func(t *testing.T, s *balancers)) {
	synctest.Test(t, func(t *testing.T) {
		d, err := dispatch.Open(dispatch.Options{Store: memory.New()})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		s := &balancers{t: t, ofA: &way{Dispatcher: d}}
		s.a, s.b = New(s.ofA), New(d)
		if s.id, err = s.a.Begin(t.Context(), token); err != nil {
			t.Fatal(err)
		}
		test(t, s)
	})
}

func (s *balancers) want(when string, at *Sessions, want string) {
	s.t.Helper()
	if got := s.token(at, s.id, true); got != want {
		s.t.Fatalf("%s: the token is %q, want %q", when, got, want)
	}
}

func (s *balancers) stored() []task.Setting {
	all, err := s.ofA.Dispatcher.ReadSettings(s.t.Context(), task.SettingRange{Kind: task.ConsoleSession, Limit: 100})
	if err != nil {
		s.t.Fatal(err)
	}
	return all
}

func TestSessions_SignInAndOut_CountAtBothBalancers(t *testing.T) {
	signedIn(t, func(t *testing.T, s *balancers) {
		s.want("at the other", s.b, token)
		if err := s.b.End(t.Context(), s.id); err != nil {
			t.Fatal(err)
		}
		s.want("after the sign-out", s.a, "")
		s.want("after the sign-out", s.b, "")
	})
}

func TestSessions_Store_RevealsNeitherTokenNorID(t *testing.T) {
	signedIn(t, func(t *testing.T, s *balancers) {
		row := s.stored()[0]
		if bytes.Contains(row.Body, []byte(token)) || strings.Contains(row.Name+string(row.Body), s.id[timeDigits:]) {
			t.Errorf("%+v", row)
		}
		for _, s.id = range []string{row.Name, s.id + "x", s.id[:timeDigits], "", "zz", "\xff" + s.id} {
			s.want(s.id, s.b, "")
		}
	})
}

func TestSessions_UseAtOneBalancer_KeepsItAliveAtAllUntilMaxAge(t *testing.T) {
	signedIn(t, func(t *testing.T, s *balancers) {
		for range 14 {
			time.Sleep(50 * time.Minute)
			s.want("in use", s.b, token)
		}
		s.want("in use elsewhere", s.a, token)
		time.Sleep(50 * time.Minute)
		s.want("too old", s.a, "")
		if _, err := s.b.Begin(t.Context(), token); err != nil || len(s.stored()) != 1 {
			t.Errorf("%d sessions are stored after the next sign-in: %v", len(s.stored()), err)
		}
	})
}

func TestSessions_OnlyAPageUpdatesItself_EndsAfterAnHour(t *testing.T) {
	signedIn(t, func(t *testing.T, s *balancers) {
		time.Sleep(50 * time.Minute)
		if s.token(s.b, s.id, false) != token {
			t.Fatal("it has ended early")
		}
		time.Sleep(11 * time.Minute)
		s.want("idle", s.b, "")
		s.want("idle", s.a, "")
	})
}

func TestSessions_StoreIsAway_WorkAtOneBalancer(t *testing.T) {
	signedIn(t, func(t *testing.T, s *balancers) {
		s.ofA.cut = true
		s.want("known before", s.a, token)
		if id, err := s.a.Begin(t.Context(), "other"); !errors.Is(err, errCut) || s.token(s.a, id, true) != "other" {
			t.Errorf("a new session: %v", err)
		}
		if err := s.a.End(t.Context(), s.id); !errors.Is(err, errCut) {
			t.Errorf("the sign-out: %v", err)
		}
		s.want("signed out", s.a, "")
		s.ofA.cut = false
		s.want("with the store back", s.a, "")
		s.want("with the store back", s.b, "")
	})
}

// token returns the token of a session, or the error as text.
func (s *balancers) token(at *Sessions, id string, active bool) string {
	got, err := at.Token(s.t.Context(), id, active)
	if err != nil {
		return err.Error()
	}
	return got
}

func TestSessions_SignOutAtAnotherBalancer_EndsTheNextUpdate(t *testing.T) {
	signedIn(t, func(t *testing.T, s *balancers) {
		if err := s.b.End(t.Context(), s.id); err != nil {
			t.Fatal(err)
		}
		if got := s.token(s.a, s.id, false); got != "" {
			t.Errorf("the token is %q", got)
		}
		s.ofA.cut = true
		s.want("unknown, without the store", s.a, errCut.Error())
	})
}
