package payloads

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/blob"
	"reparto/internal/blob/file"
	"reparto/internal/core/task"
)

func TestPut_BeyondTheQuota_IsRefusedUntilAnObjectIsReleased(t *testing.T) {
	p, r := open(t), Request{Principal: "alice", Limit: 10, TaskID: "t"}
	first, err := p.Put(t.Context(), r, strings.NewReader("1234567"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.Put(t.Context(), r, strings.NewReader("1234567")); !errors.Is(err, ErrTooMuch) || p.Counts().Errors > 0 {
		t.Errorf("the second upload gets %v, with %+v", err, p.Counts())
	}
	p.Release(t.Context(), first, nil)
	if _, err := p.Put(t.Context(), r, strings.NewReader("1234567890")); err != nil {
		t.Errorf("after the release: %v", err)
	}
}

// undeleting is a store whose Delete fails while isDown is set.
type undeleting struct {
	blob.Store
	isDown atomic.Bool
}

func (u *undeleting) Delete(ctx context.Context, keys ...string) error {
	if u.isDown.Load() {
		return errors.New("down")
	}
	return u.Store.Delete(ctx, keys...)
}

func TestRelease_NeededOrStoreDown_DeletesAsSoonAsItCan(t *testing.T) {
	directory, err := file.Open(t.TempDir(), "http://127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	defer directory.Close()
	synctest.Test(t, func(t *testing.T) {
		store := &undeleting{Store: directory}
		p := New(store, Options{Known: func(context.Context, []string) (map[string]bool, error) { return nil, nil }})
		go p.Run(t.Context())
		release := func(need func(context.Context) Need) task.Blob {
			b, err := p.Put(t.Context(), Request{TaskID: "t"}, strings.NewReader("content"))
			if err != nil {
				t.Fatal(err)
			}
			p.Release(t.Context(), b, need)
			return b
		}
		exists := func(b task.Blob) bool {
			time.Sleep(2 * releaseInterval)
			_, err := store.Stat(t.Context(), b.Key)
			return err == nil
		}
		var need atomic.Uint32
		need.Store(uint32(NeededForNow))
		ofCall := release(func(context.Context) Need { return Need(need.Load()) })
		ofJob := release(func(context.Context) Need { return NeededByJob })
		if !exists(ofCall) {
			t.Error("an object that is needed is gone")
		}
		store.isDown.Store(true)
		need.Store(uint32(Unneeded))
		time.Sleep(time.Minute)
		if store.isDown.Store(false); exists(ofCall) || !exists(ofJob) {
			t.Errorf("the call's object exists: %t; the job's: %t", exists(ofCall), exists(ofJob))
		}
	})
}
