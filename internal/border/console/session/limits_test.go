package session

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestSessions_TooMany_RefuseANewOneUntilOthersAreIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(nil)
		var last string
		for range maxSessions {
			var err error
			if last, err = s.Begin(t.Context(), token); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(idleTime)
		if id, err := s.Begin(t.Context(), token); id != "" || !errors.Is(err, ErrTooMany) {
			t.Fatalf("one more session has the ID %q and the error %v", id, err)
		}
		if got, err := s.Token(t.Context(), last, true); got != token {
			t.Fatalf("after the refusal, an older session has the token %q and the error %v", got, err)
		}
		time.Sleep(time.Second)
		if _, err := s.Begin(t.Context(), token); err != nil {
			t.Errorf("idle sessions still count: %v", err)
		}
		if got, err := s.Token(t.Context(), last, true); got != token {
			t.Errorf("the session in use has the token %q and the error %v", got, err)
		}
	})
}
