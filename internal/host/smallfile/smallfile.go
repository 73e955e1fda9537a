// Package smallfile reads files that should be small: configurations, tokens,
// certificates and keys. It is safe if the name is that of an endless device, or of a
// pipe without a writer.
//
//	text, err := smallfile.Read(ctx, name) // when a program starts
//	text, err = smallfile.ReadAgain(name)  // when the file has changed
package smallfile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"reparto/internal/text/textfile"
)

// MaxSize is the maximum size of a file, in bytes.
const MaxSize = 1 << 20

// ErrStopped is in the error chain if the context of a Read has ended.
var ErrStopped = errors.New("stopped before it could be read")

// Read is ReadBytes for a text: it returns UTF-8 without a byte order mark.
func Read(ctx context.Context, name string) ([]byte, error) {
	saved, err := ReadBytes(ctx, name)
	if err != nil {
		return nil, err
	}
	return textfile.Text(saved), nil
}

// ReadBytes returns the content of a file of at most MaxSize bytes; a larger file is an
// error. It reads a pipe, such as a shell's <(command), until all writers have closed
// it or ctx ends.
//
// If no process has opened a named pipe for writing, ReadBytes leaves a goroutine behind
// after ctx ends, until one does.
func ReadBytes(ctx context.Context, name string) ([]byte, error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	if waits := info.Mode() & (fs.ModeNamedPipe | fs.ModeCharDevice); waits == 0 {
		return read(ctx, name)
	}
	type result struct {
		text []byte
		err  error
	}
	done := make(chan result, 1)
	go func() {
		text, err := read(ctx, name)
		done <- result{text, err}
	}()
	select {
	case r := <-done:
		return r.text, r.err
	case <-ctx.Done():
		return nil, stopped(ctx, name)
	}
}

// ReadAgain returns the text of a file that was read before. It never blocks: a pipe
// or device is an error.
func ReadAgain(name string) ([]byte, error) {
	if !Again(name) {
		if _, err := os.Stat(name); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("%s: is no regular file: it can't be read a second time", name)
	}
	saved, err := read(context.Background(), name)
	if err != nil {
		return nil, err
	}
	return textfile.Text(saved), nil
}

// Again reports whether the file can be read more than once: it exists and is a regular
// file.
func Again(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.Mode().IsRegular()
}

func read(ctx context.Context, name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	defer context.AfterFunc(ctx, func() { _ = f.Close() })() // unblocks the read of a pipe
	text, err := io.ReadAll(io.LimitReader(f, MaxSize+1))
	switch {
	case ctx.Err() != nil:
		return nil, stopped(ctx, name)
	case err != nil:
		return nil, err
	case len(text) > MaxSize:
		return nil, fmt.Errorf("%s: is larger than 1 MiB (%d bytes): is it the right file?", name, MaxSize)
	}
	return text, nil
}

func stopped(ctx context.Context, name string) error {
	return fmt.Errorf("%s: %w: %w", name, ErrStopped, context.Cause(ctx))
}
