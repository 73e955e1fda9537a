// Package session keeps the tokens with which users have signed in to the console.
//
// Balancers that share a store keep their sessions there, so a sign-in and a sign-out count at all
// of them. No secret is shared for that: the token is encrypted with a key that follows from the
// session's ID, which only the user's browser has, and is stored under a hash of the ID.
package session

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"
)

// Limits of sessions.
const (
	// MaxAge is how long a session lasts at most.
	MaxAge      = 12 * time.Hour
	idleTime    = time.Hour
	maxSessions = 10_000
)

// ErrTooMany means that no more sessions can begin.
var ErrTooMany = errors.New("there are too many sessions")

// Sessions holds the sessions. Its methods may be called concurrently.
type Sessions struct {
	shared *shared // nil: they are valid at this balancer alone

	mu   sync.Mutex
	byID map[string]session // while the store can't be read, these stay valid
}

type session struct {
	token         string // empty: it has ended here, but is still in the store
	created, used time.Time
	stored        bool // the store has had it
}

func (s session) over(now time.Time) bool {
	return now.Sub(s.created) > MaxAge || s.token != "" && now.Sub(s.used) > idleTime
}

// New returns Sessions in a store that several balancers share, or with nil in memory.
func New(store Store) *Sessions {
	s := &Sessions{byID: map[string]session{}}
	if store != nil {
		s.shared = &shared{store: store, strangers: make(chan struct{}, 1)}
	}
	return s
}

// Begin returns the ID of a new session. With an error of the store, it also returns one, which is
// valid at this balancer alone.
func (s *Sessions) Begin(ctx context.Context, token string) (id string, err error) {
	now := time.Now()
	id = fmt.Sprintf("%0*x%s%s", timeDigits, now.Unix(), rand.Text(), rand.Text()) // 256 random bits
	begun := session{token: token, created: now, used: now}
	if !s.put(id, begun) {
		return "", ErrTooMany
	}
	if s.shared != nil {
		if err = s.shared.add(ctx, id, begun); err == nil {
			begun.stored = true
			s.put(id, begun)
		}
	}
	return id, err
}

// Token returns the token of a session; empty if there is none. active says that the user has done
// something, as opposed to a page that updates itself. An error means that only the store could
// know the session, and it does not answer.
func (s *Sessions) Token(ctx context.Context, id string, active bool) (string, error) {
	now := time.Now()
	s.mu.Lock()
	found, known := s.byID[id]
	s.mu.Unlock()
	switch {
	case s.shared == nil, known && !found.stored:
	case known && found.token == "":
		_ = s.End(ctx, id) // the first try has reported its error
		return "", nil
	default:
		stored, err := s.shared.use(ctx, id, known, active)
		if errors.Is(err, errEnded) {
			s.forget(id)
			return "", nil
		}
		if err != nil && !known {
			return "", err
		}
		if err == nil {
			if found.used.After(stored.used) {
				stored.used = found.used
			}
			found = stored
		}
	}
	if found.token == "" || found.over(now) {
		s.forget(id)
		return "", nil
	}
	if active {
		found.used = now
	}
	s.update(id, found, known)
	return found.token, nil
}

// End ends a session. After an error of the store, it is still valid at other balancers.
func (s *Sessions) End(ctx context.Context, id string) error {
	s.mu.Lock()
	found, known := s.byID[id]
	if known {
		s.byID[id] = session{created: found.created, stored: true}
	}
	s.mu.Unlock()
	if s.shared != nil {
		if err := s.shared.remove(ctx, id, known); err != nil {
			return err
		}
	}
	s.forget(id)
	return nil
}

// put stores a session in memory, unless there are too many.
func (s *Sessions) put(id string, to session) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.byID[id]; !known && len(s.byID) >= maxSessions {
		now := time.Now()
		if maps.DeleteFunc(s.byID, func(_ string, old session) bool { return old.over(now) }); len(s.byID) >= maxSessions {
			return false
		}
	}
	s.byID[id] = to
	return true
}

// update is like put, but does not undo an End since the session was found.
func (s *Sessions) update(id string, to session, known bool) {
	s.mu.Lock()
	old, still := s.byID[id]
	if old.token != "" {
		s.byID[id] = to
	}
	s.mu.Unlock()
	if !known && !still {
		s.put(id, to)
	}
}

func (s *Sessions) forget(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byID, id)
}
