package session

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"strconv"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// Store keeps settings; see dispatch.Dispatcher.
type Store interface {
	SwapSetting(ctx context.Context, s *task.Swap) error
	ReadSettings(ctx context.Context, r task.SettingRange) ([]task.Setting, error)
}

const (
	// timeDigits is the length of the time, in hexadecimal seconds, with which an ID and the name
	// of its setting begin. The oldest sessions are therefore listed first.
	timeDigits = 10
	// storeLimit is how long a request waits for the store.
	storeLimit = 3 * time.Second
	// useStep is how exact the time of the last use is in the store.
	useStep = time.Minute
	// sweep is how many old sessions a new one deletes.
	sweep = 4
	// usedBytes is the size of the time of the last use, with which the body of a setting begins.
	// The encrypted token follows.
	usedBytes = 8
)

var errEnded = errors.New("the store has no such session")

// shared keeps sessions as settings of the kind task.ConsoleSession.
type shared struct {
	store Store
	// strangers holds a value while an unknown ID is looked up. Anybody can send those, and they
	// must not take all connections to the store.
	strangers chan struct{}
}

func createdAt(idOrName string) (_ time.Time, ok bool) {
	seconds, err := strconv.ParseInt(idOrName[:min(timeDigits, len(idOrName))], 16, 64)
	return time.Unix(seconds, 0), err == nil && len(idOrName) > timeDigits
}

func nameOf(id string) string {
	hash := sha256.Sum256([]byte("name " + id))
	return id[:timeDigits] + hex.EncodeToString(hash[:])
}

func cipherOf(id string) (cipher.AEAD, error) {
	key := sha256.Sum256([]byte("key " + id))
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func stamp(used time.Time) []byte { return binary.BigEndian.AppendUint64(nil, uint64(used.Unix())) }

func (s *shared) swap(ctx context.Context, name string, from, to []byte) error {
	return s.store.SwapSetting(ctx, &task.Swap{Kind: task.ConsoleSession, Name: name, From: from, To: to})
}

// add stores a new session, and deletes a few that are over.
func (s *shared) add(ctx context.Context, id string, begun session) error {
	ctx, cancel := context.WithTimeout(ctx, storeLimit)
	defer cancel()
	c, err := cipherOf(id)
	if err == nil {
		err = s.swap(ctx, nameOf(id), nil, c.Seal(stamp(begun.used), nil, []byte(begun.token), nil))
	}
	if err != nil {
		return err
	}
	// After an error, the next session deletes them.
	oldest, _ := s.store.ReadSettings(ctx, task.SettingRange{Kind: task.ConsoleSession, Limit: sweep})
	for _, old := range oldest {
		if created, _ := createdAt(old.Name); time.Since(created) > MaxAge {
			_ = s.swap(ctx, old.Name, old.Body, nil)
		}
	}
	return nil
}

// read returns the setting of a session, or errEnded. known says that the ID was valid before.
func (s *shared) read(ctx context.Context, id string, known bool) (*task.Setting, error) {
	if created, ok := createdAt(id); !ok || time.Since(created) > MaxAge {
		return nil, errEnded
	}
	if !known {
		select {
		case s.strangers <- struct{}{}:
			defer func() { <-s.strangers }()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	name := nameOf(id)
	found, err := s.store.ReadSettings(ctx, task.SettingRange{Kind: task.ConsoleSession, From: name, Limit: 1})
	if err != nil {
		return nil, err
	}
	if len(found) == 0 || found[0].Name != name || len(found[0].Body) < usedBytes {
		return nil, errEnded
	}
	return &found[0], nil
}

// use returns a session, or errEnded. If the user is active, it records that.
func (s *shared) use(ctx context.Context, id string, known, active bool) (session, error) {
	ctx, cancel := context.WithTimeout(ctx, storeLimit)
	defer cancel()
	stored, err := s.read(ctx, id, known)
	if err != nil {
		return session{}, err
	}
	c, err := cipherOf(id)
	if err != nil {
		return session{}, err
	}
	sealed := stored.Body[usedBytes:]
	token, err := c.Open(nil, nil, sealed, nil)
	if err != nil {
		return session{}, errEnded
	}
	now := time.Now()
	found := session{token: string(token), used: time.Unix(int64(binary.BigEndian.Uint64(stored.Body)), 0), stored: true}
	found.created, _ = createdAt(id)
	if active && !found.over(now) && now.Sub(found.used) > useStep {
		_ = s.swap(ctx, stored.Name, stored.Body, append(stamp(now), sealed...)) // else the next request does
	}
	return found, nil
}

func (s *shared) remove(ctx context.Context, id string, known bool) error {
	ctx, cancel := context.WithTimeout(ctx, storeLimit)
	defer cancel()
	for {
		stored, err := s.read(ctx, id, known)
		if errors.Is(err, errEnded) {
			return nil
		}
		if err == nil {
			err = s.swap(ctx, stored.Name, stored.Body, nil)
		}
		if !errors.Is(err, dispatch.ErrChanged) {
			return err
		}
	}
}
