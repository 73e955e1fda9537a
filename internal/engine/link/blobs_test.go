package link

import (
	"context"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// fakeBlobs is a blob store in which every object is "copied".
type fakeBlobs struct{}

func (fakeBlobs) Download(_ context.Context, b *task.Blob, _ time.Duration) (*dispatch.Download, error) {
	return &dispatch.Download{URL: "http://blobs/" + b.Key, Blob: b}, nil
}

func (fakeBlobs) Read(context.Context, *task.Blob) ([]byte, error) { return []byte("copied"), nil }

// A payload and a result in the blob store stay there if both balancers use the same one.
// Otherwise the payload is copied, up to the limit for messages.
func TestTask_PayloadInBlobStore_IsHandedOver(t *testing.T) {
	const small, large = 1 << 20, 1 << 30
	for _, c := range []struct {
		name, store string
		size        int64
		want        string // the payload of the assignment, or "nothing"
	}{
		{"same store, large", "one", large, ""},
		{"other store, small", "two", small, "copied"},
		{"other store, large", "two", large, "nothing"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork()
				a := start(t, n, "a", dispatch.Options{Blobs: fakeBlobs{}}, Options{Blobs: "one"})
				b := start(t, n, "b", dispatch.Options{Blobs: fakeBlobs{}}, Options{Blobs: c.store})
				w, err := b.Attach(dispatch.Registration{WorkerID: "w", Slots: 1, Functions: []string{"f"}, Blobs: true})
				if err != nil {
					t.Fatal(err)
				}
				meet()
				client, tk := newClient(), newTask("f")
				tk.Payload, tk.Blob, tk.TakesBlob = nil, &task.Blob{Key: "payload", Size: c.size, SHA256: [32]byte{1, 31: 2}}, true
				a.submit(t, client, 1, tk)
				time.Sleep(time.Second)
				w.Heard()
				var f dispatch.Frame
				if c.want == "nothing" {
					if info := b.Info(); info.Running != 0 {
						t.Errorf("the worker has got %d tasks", info.Running)
					}
					return
				}
				for len(f.Assign) == 0 {
					if err := w.Next(&f); err != nil {
						t.Fatal(err)
					}
				}
				got, shared := f.Assign[0], c.want == ""
				if string(got.Payload) != c.want || got.TakesBlob != shared || shared != reflect.DeepEqual(got.Blob, tk.Blob) || shared != (got.Download != nil) {
					t.Errorf("the worker got %+v", got)
				}
				r := dispatch.Result{TaskID: got.TaskID, Attempt: got.Attempt, Token: got.Token}
				if shared {
					r.Blob = &task.Blob{Key: "result", Size: large, SHA256: [32]byte{3}}
				}
				w.Results([]dispatch.Result{r})
				if o := client.outcome(t, 1); o.State != task.Succeeded || !reflect.DeepEqual(o.Blob, r.Blob) {
					t.Errorf("the outcome is %+v, want the result %+v", o, r.Blob)
				}
			})
		})
	}
}

func TestTask_UploadResultAbove_ReachesOnlyAPeerWithTheSameStore(t *testing.T) {
	const ownersLimit = 1 << 20
	for name, c := range map[string]struct {
		store            string
		peersLimit, want int
	}{
		"same store":               {"one", ownersLimit, ownersLimit},
		"same store, higher limit": {"one", 2 * ownersLimit, ownersLimit},
		"other store":              {"two", ownersLimit, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork()
				a := start(t, n, "a", dispatch.Options{Blobs: fakeBlobs{}, MaxPayload: ownersLimit}, Options{Blobs: "one"})
				b := start(t, n, "b", dispatch.Options{Blobs: fakeBlobs{}, MaxPayload: c.peersLimit}, Options{Blobs: c.store})
				w, err := b.Attach(dispatch.Registration{WorkerID: "w", Slots: 1, Functions: []string{"f"}, Blobs: true})
				if err != nil {
					t.Fatal(err)
				}
				meet()
				tk := newTask("f")
				tk.UploadResultAbove = ownersLimit
				a.submit(t, newClient(), 1, tk)
				var f dispatch.Frame
				for len(f.Assign) == 0 {
					if err := w.Next(&f); err != nil {
						t.Fatal(err)
					}
				}
				if got := f.Assign[0]; got.UploadResultAbove != c.want || got.TakesBlob {
					t.Errorf("the worker got %+v, want UploadResultAbove %d", got, c.want)
				}
			})
		})
	}
}
