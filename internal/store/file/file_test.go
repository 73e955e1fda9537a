package file

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/goleak"

	"reparto/internal/core/task"
	"reparto/internal/store/faultfs"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

// open opens a store and closes it when the test ends.
func open(t testing.TB, dir string, fs vfs.FS) *Store {
	t.Helper()
	return openWith(t, dir, Options{FS: fs})
}

func openWith(t testing.TB, dir string, o Options) *Store {
	t.Helper()
	s, err := Open(t.Context(), dir, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func TestStore_KeepsThePromise(t *testing.T) {
	keepsThePromise(t, testkit.Scale(storetest.Cases, storetest.LargeCases), false)
}

func TestStore_BodiesApart_KeepsThePromise(t *testing.T) {
	keepsThePromise(t, testkit.Scale(storetest.Cases, storetest.LargeCases), true)
}

func keepsThePromise(t *testing.T, cases []storetest.Case, apart bool) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	large := storetest.Small("large", task.Queued)
	large.Payload = make([]byte, 16<<20+1)
	result := storetest.Full("result", task.Succeeded)
	result.Outcome.Result = large.Payload
	message := storetest.Full("message", task.Failed)
	message.Outcome.Failure.Message = string(large.Payload)
	for _, c := range cases {
		t.Run(c.Name, func(t *testing.T) {
			disk := faultfs.New(vfs.NewMem())
			o := Options{FS: disk.FS(), MaxValue: 16 << 20, alwaysApart: apart}
			s := openWith(t, "data", o)
			c.Run(t, storetest.Backend{
				Store: s, Refused: []*task.Record{large, result, message},
				Break: func(f storetest.Fault) (mend func()) {
					kinds := [...]faultfs.Kind{storetest.Fails: faultfs.Fails, storetest.FailsAfter: faultfs.FailsAfter, storetest.Hangs: faultfs.Hangs}
					disk.Break(faultfs.Fault{Kind: kinds[f]})
					return disk.Mend
				},
				Share: func() (storetest.Store, error) {
					_, err := Open(t.Context(), "data", o)
					if !errors.Is(err, ErrInUse) {
						t.Errorf("a second balancer got %v, want %v", err, ErrInUse)
					}
					return nil, err
				},
				Reopen: func() storetest.Store {
					if err := s.Close(); err != nil {
						t.Fatal(err)
					}
					s = openWith(t, "data", o)
					return s
				},
			})
		})
	}
}

func TestOpen_Directory_IsLockedAndPrivate(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "data")
	s := open(t, dir, nil)
	info, err := os.Stat(dir)
	if err != nil || !testkit.HasMode(info, 0o700) {
		t.Errorf("the directory is %v, %v", info.Mode(), err)
	}
	_, err = Open(t.Context(), dir, Options{})
	if err == nil || !strings.Contains(err.Error(), dir+" is in use by another balancer") {
		t.Errorf("the second balancer got %v", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	open(t, dir, nil)
}

func TestStore_Closed_ReturnsErrors(t *testing.T) {
	s := open(t, "data", vfs.NewMem())
	for range 2 {
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := s.Write(t.Context(), nil); err != errClosed {
		t.Errorf("write: %v", err)
	}
	if _, err := s.Get(t.Context(), "t"); err != errClosed {
		t.Errorf("get: %v", err)
	}
}

func TestOpen_NewerFormat_IsRefused(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, "data", fs)
	if err := s.current.Load().db.Set([]byte(versionKey), []byte{format + 1}, pebble.NoSync); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.current.Load().db.Flush(), s.Close()); err != nil {
		t.Fatal(err)
	}
	_, err := Open(t.Context(), "data", Options{FS: fs})
	if err == nil || !strings.Contains(err.Error(), fmt.Sprintf("reparto-data is of format %d, this balancer knows up to %d: use a newer balancer", format+1, format)) {
		t.Errorf("got %v", err)
	}
}
