package payloads

import (
	"context"
	"errors"
	"io"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/blob"
	"reparto/internal/blob/file"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// taskStore has the settings and the task IDs of a store of tasks.
type taskStore struct {
	place   string
	failing atomic.Bool

	mu       sync.Mutex
	settings map[string][]byte
	tasks    map[string]bool
}

var errDiskFull = errors.New("the disk is full")

func newTaskStore() *taskStore {
	return &taskStore{place: "production", settings: map[string][]byte{}, tasks: map[string]bool{}}
}

// storeOwningUntagged returns a store with the record that 0.13.0 has given to one from before tags.
func storeOwningUntagged() *taskStore {
	s := newTaskStore()
	s.settings["key"] = []byte("abc")
	s.settings[claimSetting] = []byte(`{"tag":"XJ4BNP4P","place":"production","untagged":true}`)
	return s
}

// snapshot returns a copy that has the same place, and has lost its tasks.
func (s *taskStore) snapshot() *taskStore {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &taskStore{place: s.place, settings: maps.Clone(s.settings), tasks: map[string]bool{}}
}

func (s *taskStore) ReadSettings(_ context.Context, r task.SettingRange) (found []task.Setting, _ error) {
	if s.failing.Load() {
		return nil, errDiskFull
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(s.settings)) {
		found = append(found, task.Setting{Kind: r.Kind, Name: name, Body: s.settings[name]})
	}
	return found[:min(r.Limit, len(found))], nil
}

func (s *taskStore) SwapSetting(_ context.Context, swap *task.Swap) error {
	if s.failing.Load() {
		return errDiskFull
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.settings[swap.Name], swap.From) {
		return dispatch.ErrChanged
	}
	s.settings[swap.Name] = swap.To
	return nil
}

func (s *taskStore) known(context.Context, []string) (map[string]bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.tasks), nil
}

// bucket is a blob store that can be full.
type bucket struct {
	blob.Store
	t    *testing.T
	full atomic.Bool
	down atomic.Bool // listings fail
}

func (b *bucket) List(ctx context.Context, after string) iter.Seq2[blob.Info, error] {
	if b.down.Load() {
		return func(yield func(blob.Info, error) bool) { yield(blob.Info{}, errors.New("unreachable")) }
	}
	return b.Store.List(ctx, after)
}

func (b *bucket) Put(ctx context.Context, key string, content io.Reader) (blob.Object, error) {
	if b.full.Load() {
		return blob.Object{}, errDiskFull
	}
	return b.Store.Put(ctx, key, content)
}

func withBucket(t *testing.T, test func(*testing.T, *bucket)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		store, err := file.Open(t.TempDir(), "http://127.0.0.1")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = store.Close() })
		test(t, &bucket{Store: store, t: t})
	})
}

func (b *bucket) open(s *taskStore) *Payloads {
	origin := Origin{Settings: func() dispatch.SettingStore { return s }, Place: s.place}
	return New(b, Options{Known: s.known, Claim: NewClaim(b, origin, slog.New(slog.DiscardHandler))})
}

// start runs a balancer's Payloads until stop is called, or the test ends.
func (b *bucket) start(s *taskStore) (p *Payloads, stop func()) {
	p = b.open(s)
	ctx, cancel := context.WithCancel(b.t.Context())
	var running sync.WaitGroup
	running.Go(func() { p.Run(ctx) })
	stop = func() { cancel(); running.Wait() }
	b.t.Cleanup(stop)
	synctest.Wait()
	return p, stop
}

// addOld stores an object that is old enough to be collected. The store s has its task, unless s is nil.
func (b *bucket) addOld(id, tag string, s *taskStore) {
	b.t.Helper()
	if s != nil {
		s.mu.Lock()
		s.tasks[id] = true
		s.mu.Unlock()
	}
	key := newKey(time.Now().Add(-26*time.Hour), id, "", tag)
	if _, err := b.Store.Put(b.t.Context(), key, strings.NewReader("content")); err != nil {
		b.t.Fatal(err)
	}
}

func (b *bucket) wantAfter(wait time.Duration, want ...string) {
	b.t.Helper()
	time.Sleep(wait)
	synctest.Wait()
	left := tasksLeft(b.t, New(b, Options{Known: newTaskStore().known}))
	if !slices.Equal(left, want) {
		b.t.Fatalf("the objects of %q are left, want %q", left, want)
	}
}

func TestClaim_SnapshotBesideTheOriginal_NeitherCollectsTheOldTag(t *testing.T) {
	for name, age := range map[string]time.Duration{"fresh": 0, "one mark old": markLife + lookPeriod, "old": time.Hour} {
		t.Run(name, func(t *testing.T) {
			withBucket(t, func(t *testing.T, b *bucket) {
				original := newTaskStore()
				production, _ := b.start(original)
				shared := production.KnownTag()
				b.addOld("needed", shared, original)
				copied := original.snapshot()
				time.Sleep(age + time.Second)

				staging, stop := b.start(copied)
				b.wantAfter(time.Hour, "needed")

				tags := []string{shared, production.KnownTag(), staging.KnownTag()}
				if len(slices.Compact(slices.Sorted(slices.Values(tags)))) != 3 {
					t.Errorf("the old tag and the two present ones are %q", tags)
				}
				stop()
				b.start(copied)
				b.addOld("left-by-production", production.KnownTag(), nil)
				b.addOld("left-by-staging", staging.KnownTag(), nil)
				b.wantAfter(time.Hour, "needed")
			})
		})
	}
}

func TestClaim_OriginalFindsTheStrangerAndStops_CopyStillDeletesNothing(t *testing.T) {
	withBucket(t, func(_ *testing.T, b *bucket) {
		original := newTaskStore()
		production, stop := b.start(original)
		b.addOld("needed", production.KnownTag(), original)
		time.Sleep(time.Second)
		b.start(original.snapshot())
		time.Sleep(lookPeriod)
		stop()
		b.wantAfter(time.Hour, "needed")
	})
}

func TestClaim_SnapshotIsOlderThanTheMarkOfAStoppedOriginal_DeletesNothing(t *testing.T) {
	withBucket(t, func(_ *testing.T, b *bucket) {
		original := newTaskStore()
		production, stop := b.start(original)
		copied := original.snapshot()
		b.addOld("needed", production.KnownTag(), original)
		time.Sleep(markLife + lookPeriod)
		stop()
		b.start(copied)
		b.wantAfter(time.Hour, "needed")
	})
}

func TestClaim_CopyInAnotherPlace_TakesANewTagAndLeavesTheOriginalItsOwn(t *testing.T) {
	withBucket(t, func(t *testing.T, b *bucket) {
		original := storeOwningUntagged()
		production, stop := b.start(original)
		tag := production.KnownTag()
		b.addOld("needed", tag, original)
		b.addOld("untagged", "", original)
		stop()
		dump := original.snapshot()
		dump.place = "staging"

		b.start(dump)
		b.wantAfter(time.Hour, "needed", "untagged")

		b.addOld("left", tag, nil)
		production, _ = b.start(original)
		b.wantAfter(standingTime, "needed", "untagged")
		if production.KnownTag() != tag {
			t.Errorf("the original's tag has changed from %s to %s", tag, production.KnownTag())
		}
	})
}

func TestClaim_StoreOfTheLastRelease_KeepsItsTagAndCollectsOnceItsMarkHasStood(t *testing.T) {
	withBucket(t, func(_ *testing.T, b *bucket) {
		s := storeOwningUntagged()
		b.addOld("tagged", "XJ4BNP4P", nil)
		b.addOld("untagged", "", nil)

		b.start(s)

		b.wantAfter(standingTime-time.Second, "tagged", "untagged")
		b.wantAfter(time.Second)
	})
}

// The original runs a release that writes no marks, so nothing shows the copy that it is one.
func TestClaim_CopyWithoutARecord_CollectsOnlyItsOwnObjects(t *testing.T) {
	withBucket(t, func(_ *testing.T, b *bucket) {
		original := newTaskStore()
		original.settings["key"] = []byte("abc")
		b.addOld("tagged", "XJ4BNP4P", original) // 0.12.0 derives this from that key
		b.addOld("untagged", "", original)

		staging, _ := b.start(original.snapshot())
		b.addOld("left", staging.KnownTag(), nil)

		b.wantAfter(2*time.Hour, "tagged", "untagged")
	})
}

func TestClaim_AnotherStoreHasMarks_UntaggedObjectsStay(t *testing.T) {
	withBucket(t, func(_ *testing.T, b *bucket) {
		other := newTaskStore()
		b.addOld("untagged", "", other)
		b.start(other)
		b.start(storeOwningUntagged())
		b.wantAfter(time.Hour, "untagged")
	})
}

func TestClaim_ClusterWithCrashesBeforeTheMarkIsWritten_IsNoCopy(t *testing.T) {
	withBucket(t, func(t *testing.T, b *bucket) {
		s := newTaskStore()
		first, _ := b.start(s)
		tag := first.KnownTag()
		for i := range 30 {
			b.full.Store(i%5 < 3)
			_, stop := b.start(s)
			time.Sleep(time.Duration(i) * 7 * time.Second)
			if i%10 != 0 {
				stop()
			}
		}
		b.addOld("left", tag, nil)
		b.wantAfter(markLife + standingTime)

		found, err := listMarks(t.Context(), b)
		if err != nil || len(found) != 1 || len(found[tag]) != 1 {
			t.Errorf("the marks are %v, want one of %s; error %v", found, tag, err)
		}
	})
}

func TestClaim_BothStoresAreFull_StillCollects(t *testing.T) {
	withBucket(t, func(_ *testing.T, b *bucket) {
		s := newTaskStore()
		p, stop := b.start(s)
		stop()
		b.addOld("left", p.KnownTag(), nil)
		b.full.Store(true)

		b.start(s)
		b.wantAfter(standingTime)

		s.failing.Store(true)
		b.addOld("left", p.KnownTag(), nil)
		b.wantAfter(markLife)
	})
}

func TestClaim_MarkIsWrittenLate_StandsFromThen(t *testing.T) {
	withBucket(t, func(_ *testing.T, b *bucket) {
		original := newTaskStore()
		production, _ := b.start(original)
		b.addOld("needed", production.KnownTag(), original)
		time.Sleep(time.Second)
		b.full.Store(true)
		b.start(original.snapshot())
		time.Sleep(standingTime - time.Millisecond) // the original looks just before
		b.full.Store(false)
		b.wantAfter(time.Hour, "needed")
	})
}

func TestClaim_BlobStoreIsDownWhileTheMarkShouldStand_StandsFromThen(t *testing.T) {
	withBucket(t, func(_ *testing.T, b *bucket) {
		original := newTaskStore()
		production, _ := b.start(original)
		b.addOld("needed", production.KnownTag(), original)
		time.Sleep(time.Second)
		b.start(original.snapshot())
		b.down.Store(true)
		time.Sleep(standingTime - time.Millisecond) // the original fails to look just before
		b.down.Store(false)
		b.wantAfter(time.Hour, "needed")
	})
}

func TestCollect_TagIsRetiredDuringTheSearch_DeletesNothing(t *testing.T) {
	withBucket(t, func(t *testing.T, b *bucket) {
		s := newTaskStore()
		p := b.open(s)
		tag := p.Tag(t.Context())
		b.addOld("unknown-here", tag, nil)
		p.opt.Known = func(ctx context.Context, _ []string) (map[string]bool, error) {
			_, _ = b.Put(ctx, markKey(tag, retiredMark), strings.NewReader(""))
			return nil, nil
		}

		got, err := p.Collect(t.Context(), CollectOptions{})

		if err != nil || got.Deleted != 0 || got.Foreign != 1 {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

func TestMayStore_TagWasJustRetiredAtAnotherBalancer_AcceptsBothTags(t *testing.T) {
	withBucket(t, func(t *testing.T, b *bucket) {
		s := newTaskStore()
		one, other := b.open(s), b.open(s)
		old := other.Tag(t.Context())
		_, _ = b.Put(t.Context(), markKey(old, retiredMark), strings.NewReader(""))
		tasksLeft(t, one)

		for tag, accepted := range map[string]bool{old: true, one.KnownTag(): true, otherTag: false} {
			upload := task.Upload{Blob: task.Blob{Key: newKey(time.Now(), "t", "", tag)}}
			if err := other.MayStore(t.Context(), upload); (err == nil) != accepted || one.KnownTag() == old {
				t.Errorf("%s, after %s was replaced by %s: %v", tag, old, one.KnownTag(), err)
			}
		}
	})
}

func TestUpload_StoreFails_GoesOnAndNothingIsCollected(t *testing.T) {
	withBucket(t, func(t *testing.T, b *bucket) {
		s := newTaskStore()
		s.failing.Store(true)
		p := b.open(s)
		u, _, err := p.Upload(t.Context(), smallUpload("t"))
		if k, _ := parseKey(u.Key); err != nil || k.tag != unknownTag {
			t.Errorf("the key is %s; error %v", u.Key, err)
		}
		if _, err := p.Collect(t.Context(), CollectOptions{}); !errors.Is(err, errDiskFull) {
			t.Errorf("Collect: %v", err)
		}
	})
}
