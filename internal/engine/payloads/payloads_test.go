package payloads

import (
	"context"
	"crypto/sha256"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/internal/blob"
	"reparto/internal/blob/blobtest"
	"reparto/internal/blob/file"
	"reparto/internal/core/task"
)

// open returns Payloads in a directory. The tasks in known exist.
func open(t *testing.T, known ...string) *Payloads {
	t.Helper()
	server := httptest.NewUnstartedServer(nil)
	s, err := file.Open(t.TempDir(), "http://"+server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	server.Config.Handler = s
	server.Start()
	t.Cleanup(func() { server.Close(); _ = s.Close() })
	return New(s, Options{Known: func(_ context.Context, ids []string) (map[string]bool, error) {
		exist := map[string]bool{}
		for _, id := range ids {
			exist[id] = slices.Contains(known, id)
		}
		return exist, nil
	}})
}

func TestKey_EveryTaskID_ComesBack(t *testing.T) {
	for _, id := range []string{"a", "..", "_u", "a_c:b.d-e", "0192e0c1-7b7a-7e4f-8a1b-000000000001", strings.Repeat("x:", 64)} {
		key := newKey(time.Now(), id, "alice", memoryTag)
		k, ok := parseKey(key)
		if blob.CheckKey(key) != nil || !ok || k.taskID != id || k.owner != ownerOf("alice") || time.Since(k.made) > time.Minute {
			t.Errorf("%q became %q and %+v, %t", id, key, k, ok)
		}
	}
}

func TestCollect_Objects_GoOnlyWithoutTaskAndWhenOld(t *testing.T) {
	p := open(t, "runs")
	day := time.Now().Add(-26 * time.Hour)
	left := []string{newKey(day, "runs", "", memoryTag), newKey(time.Now(), "new", "", memoryTag), "2020-01-01/of-another/program"}
	for _, key := range append(slices.Clone(left), newKey(day, "ended", "", memoryTag)) {
		blobtest.Store(t.Context(), t, p.store, key, "content")
	}
	o := blob.Object{Key: newKey(day, "begun", "", memoryTag), Size: blob.PartSize + 1, Parts: [][32]byte{{}, sha256.Sum256([]byte("x"))}}
	up, err := p.store.Upload(t.Context(), o, "", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	if code := blobtest.Put(t.Context(), t, up.Parts[1], strings.NewReader("x"), 1); code != http.StatusOK {
		t.Fatalf("upload of a part: status %d", code)
	}
	for _, dryRun := range []bool{true, false} {
		c, err := p.Collect(t.Context(), CollectOptions{DryRun: dryRun})
		if err != nil || c.Deleted != 2 || c.Kept != 2 || c.KeptBytes != 14 {
			t.Errorf("dry run %t: %+v, %v", dryRun, c, err)
		}
	}
	var keys []string
	for e, err := range p.List(t.Context(), "", 1) {
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, e.Key)
	}
	slices.Sort(left)
	if !slices.Equal(keys, left) {
		t.Errorf("left are %q, want %q", keys, left)
	}
	for u, err := range p.store.Unfinished(t.Context()) {
		t.Errorf("the upload %s is left, %v", u.Key, err)
	}
}

func TestUpload_AboveTheLimit_IsRefused(t *testing.T) {
	p := open(t)
	upload := func(principal string, size int64) error {
		_, _, err := p.Upload(t.Context(), Request{Principal: principal, Limit: 100, TaskID: "t", Object: blob.Object{Size: size}})
		return err
	}
	if err := errors.Join(upload("alice", 60), upload("bob", 100)); err != nil {
		t.Fatal(err)
	}
	if err := upload("alice", 41); !errors.Is(err, ErrTooMuch) {
		t.Errorf("beyond the limit: %v", err)
	}
	for range 2 { // an upload begun before a search counts until the next one
		if err := upload("alice", 41); !errors.Is(err, ErrTooMuch) {
			t.Errorf("after a search: %v", err)
		}
		if _, err := p.Collect(t.Context(), CollectOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if err := upload("alice", 100); err != nil {
		t.Errorf("once the upload was left: %v", err)
	}
}

// failing is a blob store that begins no uploads.
type failing struct{ blob.Store }

func (failing) Upload(context.Context, blob.Object, string, time.Duration) (blob.Upload, error) {
	return blob.Upload{}, errors.New("away")
}

// A client repeats an upload while the store is away. That must not use up its limit.
func TestUpload_StoreAway_DoesNotCount(t *testing.T) {
	p := open(t)
	store := p.store
	r := Request{Principal: "alice", Limit: 100, TaskID: "t", Object: blob.Object{Size: 60}}
	for _, p.store = range []blob.Store{failing{store}, failing{store}, store} {
		if _, _, err := p.Upload(t.Context(), r); errors.Is(err, ErrTooMuch) {
			t.Error(err)
		}
	}
	if _, _, err := p.Upload(t.Context(), r); !errors.Is(err, ErrTooMuch) {
		t.Errorf("beyond the limit: %v", err)
	}
}

func TestAccept_OldUpload_IsRefused(t *testing.T) {
	p := open(t)
	for age, want := range map[time.Duration]error{time.Hour: nil, 24*time.Hour + time.Minute: ErrMissing} {
		o := blobtest.Store(t.Context(), t, p.store, newKey(time.Now().Add(-age), "t", "alice", memoryTag), "content")
		u := task.Upload{Blob: task.Blob{Key: o.Key, Size: o.Size, SHA256: sha256.Sum256([]byte("content"))}}
		if _, err := p.Accept(t.Context(), u, "alice", "t", time.Time{}); !errors.Is(err, want) {
			t.Errorf("%v old: %v, want %v", age, err, want)
		}
	}
}

// Another balancer deletes the payload of a submitted task at its age, so the task must end
// before.
func TestAccept_TaskOutlivesItsPayload_IsRefused(t *testing.T) {
	p := open(t)
	o := blobtest.Store(t.Context(), t, p.store, newKey(time.Now().Add(-2*time.Hour), "t", "alice", memoryTag), "content")
	u := task.Upload{Blob: task.Blob{Key: o.Key, Size: o.Size, SHA256: o.SHA256}}
	for timeout, want := range map[time.Duration]bool{22 * time.Hour: true, 24 * time.Hour: false} {
		_, err := p.Accept(t.Context(), u, "alice", "t", time.Now().Add(timeout))
		if _, invalid := errors.AsType[*task.InvalidError](err); invalid == want || want && err != nil {
			t.Errorf("a task of up to %v: %v", timeout, err)
		}
	}
}

// References are not signed, so a client can change or invent the one that it continues.
func TestUpload_ContinuedWithForgedReference_IsLimited(t *testing.T) {
	p := open(t)
	r := Request{Principal: "alice", Limit: 100, TaskID: "t", Object: blob.Object{Size: 60}}
	first, _, err := p.Upload(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, key string
		size      int64
		want      error
	}{
		{"the same upload", first.Key, 60, nil},
		{"more bytes", first.Key, 1000, ErrTooMuch},
		{"an invented key", newKey(time.Now(), "t", "alice", memoryTag), 60, ErrTooMuch},
		{"a key that would never be deleted", newKey(time.Now().AddDate(50, 0, 0), "t", "alice", memoryTag), 1, ErrMissing},
		{"an upload of another balancer", newKey(time.Now().Add(time.Minute), "t", "alice", memoryTag), 40, nil},
	} {
		r.Again, r.Object.Size = &task.Upload{Blob: task.Blob{Key: c.key, Size: c.size}}, c.size
		if _, _, err := p.Upload(t.Context(), r); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, err, c.want)
		}
	}
}

func TestUpload_10000BegunAndLeft_LeaveNothingBehind(t *testing.T) {
	p := open(t)
	r := Request{Principal: "alice", Limit: 10_000, TaskID: "t", Object: blob.Object{Size: 1}}
	for range 10_000 {
		if _, _, err := p.Upload(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}
	if _, _, err := p.Upload(t.Context(), r); !errors.Is(err, ErrTooMuch) || len(p.usage.recent) > maxRemembered {
		t.Errorf("one more: %v, with %d uploads in memory", err, len(p.usage.recent))
	}
	for range 2 {
		if c, err := p.Collect(t.Context(), CollectOptions{}); err != nil || c != (Collected{}) {
			t.Errorf("a search finds %+v, %v", c, err)
		}
	}
	r.Object.Size = r.Limit
	if _, _, err := p.Upload(t.Context(), r); err != nil || len(p.usage.earlier) > 0 {
		t.Errorf("after two searches: %v, with %d old uploads in memory", err, len(p.usage.earlier))
	}
}
