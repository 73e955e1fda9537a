package payloads

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"reparto/internal/blob/blobtest"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// markStore is a store of tasks that has only the marks of used objects.
type markStore struct {
	mu    sync.Mutex
	marks map[string][]byte
	// afterRead is called once, after the next read. swapErr fails all swaps.
	afterRead func()
	swapErr   error
}

func (s *markStore) ReadSettings(_ context.Context, r task.SettingRange) (page []task.Setting, _ error) {
	s.mu.Lock()
	for _, name := range slices.Sorted(maps.Keys(s.marks)) {
		isAsked := slices.Contains(r.Names, name) || r.Names == nil && name >= r.From
		if isAsked && len(page) < r.Limit {
			page = append(page, task.Setting{Kind: r.Kind, Name: name, Body: s.marks[name]})
		}
	}
	after := s.afterRead
	s.afterRead = nil
	s.mu.Unlock()
	if after != nil {
		after()
	}
	return page, nil
}

func (s *markStore) SwapSetting(_ context.Context, swap *task.Swap) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.swapErr != nil:
		return s.swapErr
	case !bytes.Equal(s.marks[swap.Name], swap.From):
		return dispatch.ErrChanged
	case swap.To == nil:
		delete(s.marks, swap.Name)
	default:
		s.marks[swap.Name] = swap.To
	}
	return nil
}

func (*markStore) Waiters(context.Context, []task.Record, func(*task.Record) bool) (map[string]*task.Record, error) {
	return map[string]*task.Record{}, nil
}

// openWithMarks is like open. used stores an object of a finished job.
func openWithMarks(t *testing.T, known ...string) (_ *Payloads, _ *markStore, used func(key string, u task.UsedBlob) task.Upload) {
	t.Helper()
	p, s := open(t, known...), &markStore{marks: map[string][]byte{}}
	p.opt.Jobs = func() Jobs { return s }
	p.used.jobs = p.opt.Jobs
	return p, s, func(key string, u task.UsedBlob) task.Upload {
		blobtest.Store(t.Context(), t, p.store, key, "content")
		s.marks[key] = u.Mark(key).Body
		return task.Upload{Blob: task.Blob{Key: key}}
	}
}

func wantCollected(t *testing.T, p *Payloads, o CollectOptions, deleted, kept int64) {
	t.Helper()
	if c, err := p.Collect(t.Context(), o); err != nil || c.Deleted != deleted || c.Kept != kept {
		t.Fatalf("%+v: %+v, %v; want %d deleted and %d kept", o, c, err, deleted, kept)
	}
}

func TestCollect_ObjectsOfDeletedJobs_GoOnRequestUnlessForeignOrInUse(t *testing.T) {
	p, _, used := openWithMarks(t, "parent")
	now := time.Now()
	used(newKey(now, "deleted", "", memoryTag), task.UsedBlob{})
	used(newKey(now, "of-the-original", "", "ORIGINAL"), task.UsedBlob{}) // a copy of its store has the mark
	used(newKey(now, "child", "", memoryTag), task.UsedBlob{IsResult: true, ParentID: "parent"})
	streamed := used(newKey(now, "streamed", "", memoryTag), task.UsedBlob{})
	defer p.Pin(&streamed.Blob)()

	wantCollected(t, p, CollectOptions{}, 0, 4)
	wantCollected(t, p, CollectOptions{Abandoned: true}, 1, 3)
	wantCollected(t, p, CollectOptions{Abandoned: true, Foreign: true}, 0, 3)
}

func TestCollect_RequestNamesTheObjectMeanwhile_OnlyOneWins(t *testing.T) {
	p, s, used := openWithMarks(t)
	held := used(newKey(time.Now(), "held", "", memoryTag), task.UsedBlob{})
	s.afterRead = func() {
		if err := p.Hold(t.Context(), held, true); err != nil {
			t.Error(err)
		}
	}
	wantCollected(t, p, CollectOptions{Abandoned: true}, 0, 1)

	condemned := used(newKey(time.Now(), "condemned", "", memoryTag), task.UsedBlob{})
	s.afterRead = func() { wantCollected(t, p, CollectOptions{Abandoned: true}, 1, 1) }
	if err := p.Hold(t.Context(), condemned, true); !errors.Is(err, ErrMissing) {
		t.Errorf("hold of a deleted object: %v", err)
	}
}

// The listing has found no task for the object. Before its mark is read, a job finishes with it.
func TestCollect_JobOrItsCallbackAppearsAfterTheListing_KeepsTheResult(t *testing.T) {
	key := newKey(time.Now(), "job", "", memoryTag)
	for name, id := range map[string]string{"job": "job", "callback": task.CallbackID("job", key)} {
		t.Run(name, func(t *testing.T) {
			p, s, used := openWithMarks(t)
			used(key, task.UsedBlob{IsResult: true})
			var exists bool
			s.afterRead = func() { exists = true }
			p.opt.Known = func(_ context.Context, ids []string) (map[string]bool, error) {
				return map[string]bool{id: exists && slices.Contains(ids, id)}, nil
			}
			wantCollected(t, p, CollectOptions{Abandoned: true}, 0, 1)
		})
	}
}

func TestCollect_StoreOfTasksTakesNoWrites_DeletesOnlyOldObjectsAndSaysSo(t *testing.T) {
	p, s, used := openWithMarks(t)
	recent := used(newKey(time.Now(), "recent", "", memoryTag), task.UsedBlob{})
	used(newKey(time.Now().Add(-26*time.Hour), "old", "", memoryTag), task.UsedBlob{})
	s.swapErr = errors.New("full")

	c, err := p.Collect(t.Context(), CollectOptions{Abandoned: true})
	if !errors.Is(err, s.swapErr) || c.Deleted != 1 || c.Kept != 1 {
		t.Errorf("%+v, %v", c, err)
	}
	if ofJob, ofCall := p.Hold(t.Context(), recent, true), p.Hold(t.Context(), recent, false); ofJob == nil || ofCall != nil {
		t.Errorf("a job gets %v, and a call %v", ofJob, ofCall)
	}
}

func TestExpire_ManyMarks_LeavesThoseOfRecentObjects(t *testing.T) {
	p, s, _ := openWithMarks(t)
	for range 2*collectStep + 1 {
		s.marks[newKey(time.Now().Add(-26*time.Hour), "old", "", memoryTag)] = []byte("{}")
	}
	recent := newKey(time.Now().Add(-24*time.Hour), "recent", "", memoryTag)
	s.marks[recent] = []byte("{}")

	if err := p.used.expire(t.Context(), p.opt.Keep); err != nil || len(s.marks) != 1 || s.marks[recent] == nil {
		t.Errorf("%d marks are left, %v", len(s.marks), err)
	}
}
