//go:build unix

package smallfile

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// TestRead_EndlessDevice_FailsWithinBounds: Read stops at the maximum file size.
func TestRead_EndlessDevice_FailsWithinBounds(t *testing.T) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range 3 {
		if _, err := Read(t.Context(), "/dev/zero"); err == nil || !strings.Contains(err.Error(), "/dev/zero: is larger than 1 MiB") {
			t.Errorf("got %v", err)
		}
	}
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; n > 64*MaxSize {
		t.Errorf("it took %d bytes of memory", n)
	}
	if _, err := ReadAgain("/dev/zero"); err == nil || !strings.Contains(err.Error(), "no regular file") {
		t.Errorf("again: %v", err)
	}
	if _, err := Read(t.Context(), t.TempDir()); !errors.Is(err, syscall.EISDIR) {
		t.Errorf("a directory: %v", err)
	}
}

func namedPipe(t *testing.T) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(name, 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// write opens the pipe, which blocks until a reader opens it, and writes to it.
func write(t *testing.T, name, text string) {
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		t.Error(err)
		return
	}
	_, _ = f.WriteString(text) // the reader may have closed it
	_ = f.Close()
}

func TestRead_NamedPipe_WaitsForItsWriter(t *testing.T) {
	name := namedPipe(t)
	go write(t, name, "text")
	if text, err := Read(t.Context(), name); err != nil || string(text) != "text" {
		t.Errorf("got %q, %v", text, err)
	}
	if _, err := ReadAgain(name); err == nil || !strings.Contains(err.Error(), "no regular file") {
		t.Errorf("again: %v", err)
	}
}

// TestRead_PipeOfAShell reads a pipe as a shell makes it for <(command): the writer may
// have ended before the file is opened.
func TestRead_PipeOfAShell(t *testing.T) {
	for _, text := range []string{"text", ""} {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		_, _ = w.WriteString(text)
		_ = w.Close()
		if got, err := Read(t.Context(), fmt.Sprintf("/dev/fd/%d", r.Fd())); err != nil || string(got) != text {
			t.Errorf("got %q, %v", got, err)
		}
		_ = r.Close()
	}
}

// TestRead_ContextEnds_Returns covers a pipe without a writer, and one with a writer
// that writes nothing.
func TestRead_ContextEnds_Returns(t *testing.T) {
	name := namedPipe(t)
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error)
	go func() {
		_, err := Read(ctx, name)
		result <- err
	}()
	cancel()
	if err := <-result; !errors.Is(err, ErrStopped) {
		t.Errorf("nobody writes: %v", err)
	}
	write(t, name, "") // unblocks the goroutine, which may still be in open(2)

	name = namedPipe(t)
	ctx, cancel = context.WithCancel(t.Context())
	go func() {
		_, err := Read(ctx, name)
		result <- err
	}()
	w, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	cancel()
	if err := <-result; !errors.Is(err, ErrStopped) {
		t.Errorf("a silent writer: %v", err)
	}
}
