package smallfile

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestRead_Sizes(t *testing.T) {
	name := filepath.Join(t.TempDir(), "f")
	for _, size := range []int{0, 1, MaxSize - 1, MaxSize, MaxSize + 1, 3 * MaxSize} {
		want := bytes.Repeat([]byte("x"), size)
		if err := os.WriteFile(name, want, 0o600); err != nil {
			t.Fatal(err)
		}
		for _, read := range []func() ([]byte, error){
			func() ([]byte, error) { return Read(t.Context(), name) },
			func() ([]byte, error) { return ReadAgain(name) },
		} {
			got, err := read()
			if size > MaxSize {
				if err == nil || !strings.Contains(err.Error(), name+": is larger than 1 MiB") {
					t.Errorf("%d bytes: %v", size, err)
				}
			} else if err != nil || !bytes.Equal(got, want) {
				t.Errorf("%d bytes: got %d, %v", size, len(got), err)
			}
		}
	}
}

func TestRead_NoFile_SaysSo(t *testing.T) {
	name := filepath.Join(t.TempDir(), "none")
	if _, err := Read(t.Context(), name); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v", err)
	}
	if _, err := ReadAgain(name); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("again: %v", err)
	}
}

func TestRead_ContextHasEnded_Fails(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	name := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(name, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(ctx, name); !errors.Is(err, ErrStopped) || !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
