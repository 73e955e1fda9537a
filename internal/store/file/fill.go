package file

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// fillingFile marks a store that Create has opened and that is not complete yet. Open
// refuses a directory with this file.
const fillingFile = "IMPORTING"

var errReadOnly = errors.New("the store is open for reading alone")

// Create opens a new store in dir, which must be missing or empty, to be filled by
// Write. Open refuses the directory until Complete has returned, also if the process is
// killed before that. The caller must call Complete or Discard.
func Create(ctx context.Context, dir string, o Options) (*Filling, error) {
	o.filling, o.ReadOnly = true, false
	s, err := Open(ctx, dir, o)
	if err != nil {
		return nil, err
	}
	return &Filling{s}, nil
}

// Filling is a store that is not complete yet.
type Filling struct{ *Store }

// Complete closes the store and makes it available to Open.
func (f *Filling) Complete() error {
	fs, marker := f.o.FS, f.o.FS.PathJoin(f.dir, fillingFile)
	if err := f.Close(); err != nil {
		return err
	}
	if err := errors.Join(fs.Remove(marker), syncDirectory(fs, f.dir)); err != nil {
		return fmt.Errorf("complete the data directory %s: %w", f.dir, err)
	}
	return nil
}

// Discard closes the store and deletes its content.
func (f *Filling) Discard() error {
	if err := f.Close(); err != nil {
		return err
	}
	return empty(f.o.FS, f.dir)
}

// prepareDirectory creates the directory if necessary. For a read-only store it must
// exist.
func prepareDirectory(dir string, o Options) error {
	if o.ReadOnly {
		_, err := o.FS.Stat(dir)
		if errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("there is no directory %s", dir)
		}
		return err
	}
	if err := makeDirectory(o.FS, dir); err != nil {
		return fmt.Errorf("make the data directory %s: %w", dir, err)
	}
	return nil
}

// checkComplete refuses a directory with an unfinished import. For a new import, it
// refuses any directory that is not empty, and marks the directory. The caller has
// locked the directory.
func checkComplete(dir string, o Options) error {
	names, err := o.FS.List(dir)
	if err != nil {
		return fmt.Errorf("look into the data directory %s: %w", dir, err)
	}
	if slices.Contains(names, fillingFile) {
		return fmt.Errorf("the data directory %s has part of an import that did not finish: remove it, and import again", dir)
	}
	if !o.filling {
		if !o.ReadOnly {
			removeUnfinishedCheckpoints(dir, o)
		}
		return nil
	}
	if i := slices.IndexFunc(names, isContent); i >= 0 {
		return fmt.Errorf("the directory %s is not empty, it has %s: import into a new one", dir, names[i])
	}
	f, err := o.FS.Create(o.FS.PathJoin(dir, fillingFile), vfs.WriteCategoryUnspecified)
	if err == nil {
		err = errors.Join(f.Sync(), f.Close(), syncDirectory(o.FS, dir))
	}
	if err != nil {
		return openError(dir, err)
	}
	return nil
}

// isContent reports whether a directory that contains this name counts as not empty.
// lost+found is in the root of each volume and does not count.
func isContent(name string) bool { return name != lockFile && name != "lost+found" }

// empty deletes the content of dir. It removes the mark of an unfinished import last. Until then the mark keeps other
// processes out, so the caller closes the lock and all other files first: Windows can't remove an open file.
func empty(fs vfs.FS, dir string) error {
	if err := removeContent(fs, dir); err != nil {
		return err
	}
	return errors.Join(fs.Remove(fs.PathJoin(dir, fillingFile)), fs.Remove(fs.PathJoin(dir, lockFile)))
}

// removeContent removes the files of a store, except its lock and the mark of an unfinished import.
func removeContent(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if isContent(name) && name != fillingFile {
			err = errors.Join(err, fs.RemoveAll(fs.PathJoin(dir, name)))
		}
	}
	return err
}
