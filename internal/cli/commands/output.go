package commands

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"

	"reparto/internal/cli"
)

// writeOutput calls write with a file whose content becomes that of the file name if write
// returns nil. Otherwise name stays as it is, unless it is a device or a pipe. If name can't be
// written, write is not called.
func writeOutput(name string, write func(io.Writer) error) error {
	refused := func(err error) error { return cli.Exit(cli.Usage, fmt.Errorf("-o: %w", err)) }
	old, err := os.OpenFile(name, os.O_WRONLY, 0)
	mode := fs.FileMode(0o666)
	if err == nil {
		info, err := old.Stat()
		if err == nil && !info.Mode().IsRegular() {
			return errors.Join(write(old), old.Close())
		}
		if err = errors.Join(err, old.Close()); err != nil {
			return refused(err)
		}
		mode = info.Mode().Perm()
	} else if !errors.Is(err, fs.ErrNotExist) {
		return refused(err)
	}
	exists := err == nil

	beside := filepath.Join(filepath.Dir(name), fmt.Sprintf(".reparto-%016x.part", rand.Uint64()))
	part, err := os.OpenFile(beside, os.O_RDWR|os.O_CREATE|os.O_EXCL, mode)
	if err != nil && exists { // the file may be written, but not its directory
		part, err = os.CreateTemp("", "reparto-*.part")
	}
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return refused(&fs.PathError{Op: "open", Path: name, Err: e.Err})
	}
	defer func() { _ = os.Remove(part.Name()) }() // it is gone after a rename
	if exists {
		_ = part.Chmod(mode) // despite the umask; some file systems have no modes
	}
	err = write(part)
	if failed := part.Close(); err == nil {
		err = failed
	}
	if err != nil {
		return err
	}
	return replace(name, part.Name())
}

// replace gives the file name the content of the file part. It copies that if name is a link,
// which must stay one, or can't be renamed over, like a file mounted into a container.
func replace(name, part string) error {
	if info, err := os.Lstat(name); (err != nil || info.Mode().IsRegular()) && os.Rename(part, name) == nil {
		return nil
	}
	from, err := os.Open(part)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }() // it was only read
	to, err := os.Create(name)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	return errors.Join(err, to.Close())
}
