package blobtest

import (
	"errors"
	"io"
	"math/rand/v2"
	"testing/iotest"
	"time"

	"reparto/internal/blob"
)

// noise returns the same n bytes each time. Unlike with Zeros, the order of its parts matters.
func noise(n int64) io.Reader { return io.LimitReader(rand.NewChaCha8([32]byte{}), n) }

func put(t T, s blob.Store, sizes ...int64) {
	for _, size := range sizes {
		key := blob.NewKey(time.Now(), "body")
		if _, err := s.Put(t.Context(), key, io.MultiReader(noise(size), iotest.ErrReader(errors.New("cut")))); err == nil {
			t.Errorf("put of %d bytes that break off has succeeded", size)
		}
		if _, err := s.Stat(t.Context(), key); !errors.Is(err, blob.ErrNotFound) || unfinished(t, s, key) > 0 {
			t.Errorf("%d bytes that break off leave an upload, or an object: %v", size, err)
		}

		want := describe(t, blob.NewKey(time.Now(), "body"), noise(size))
		o, err := s.Put(t.Context(), want.Key, noise(size))
		if err != nil || o.Key != want.Key || o.Size != size || o.SHA256 != want.SHA256 {
			t.Fatalf("put of %d bytes: %+v, %v", size, o, err)
		}
		if err := s.Complete(t.Context(), o, ""); err != nil {
			t.Errorf("complete after a put of %d bytes: %v", size, err)
		}
		wantWhole(t, s, o)
		if err := s.Delete(t.Context(), o.Key); err != nil {
			t.Errorf("delete: %v", err)
		}
	}
}

func wantWhole(t T, s blob.Store, o blob.Object) {
	r, err := s.Read(t.Context(), o)
	if err != nil {
		t.Fatalf("%v", err)
	}
	defer r.Close()
	if n, err := io.Copy(io.Discard, r); err != nil || n != o.Size {
		t.Errorf("read: %d bytes of %d, %v", n, o.Size, err)
	}
}
