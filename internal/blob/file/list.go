package file

import (
	"context"
	"errors"
	"io/fs"
	"iter"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"reparto/internal/blob"
)

// List implements blob.Store.
func (s *Store) List(ctx context.Context, after string) iter.Seq2[blob.Info, error] {
	return func(yield func(blob.Info, error) bool) {
		s.walk(ctx, "", after, func(key string, err error) bool {
			if err != nil {
				return yield(blob.Info{}, err)
			}
			i, err := s.stat(key)
			if errors.Is(err, blob.ErrNotFound) { // unfinished, or deleted meanwhile
				return true
			}
			i.SHA256 = [32]byte{}
			return yield(i, err) && err == nil
		})
	}
}

// Unfinished implements blob.Store.
func (s *Store) Unfinished(ctx context.Context) iter.Seq2[blob.Unfinished, error] {
	return func(yield func(blob.Unfinished, error) bool) {
		s.walk(ctx, "", "", func(key string, err error) bool {
			if err != nil {
				return yield(blob.Unfinished{}, err)
			}
			files, err := s.files(path.Join(objects, key))
			if err != nil {
				return yield(blob.Unfinished{}, err) && false
			}
			begun := time.Now()
			for _, f := range files {
				if f.Name() == about {
					return true
				}
				if i, err := f.Info(); err == nil && i.ModTime().Before(begun) {
					begun = i.ModTime()
				}
			}
			return len(files) == 0 || yield(blob.Unfinished{Key: key, Begun: begun}, nil)
		})
	}
}

// Abort implements blob.Store.
func (s *Store) Abort(_ context.Context, key, _ string) error {
	if err := blob.CheckKey(key); err != nil {
		return err
	}
	if _, err := s.stat(key); !errors.Is(err, blob.ErrNotFound) {
		return err // completed meanwhile
	}
	return s.remove(key)
}

// walk calls visit for each key after a given one that has files, in order. It returns false
// once visit has returned false, and calls it with an error at most once.
func (s *Store) walk(ctx context.Context, prefix, after string, visit func(key string, err error) bool) bool {
	if ctx.Err() != nil {
		visit("", context.Cause(ctx))
		return false
	}
	entries, err := s.entries(path.Join(objects, prefix))
	if err != nil {
		visit("", err)
		return false
	}
	// Each directory is listed twice: as an object, and with a slash for those under it. Sorted
	// like this, keys come in the order of their bytes.
	var names []string
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, prefix+e.Name(), prefix+e.Name()+"/")
		}
	}
	slices.Sort(names)
	for _, name := range names {
		if strings.HasSuffix(name, "/") {
			if (name > after || strings.HasPrefix(after, name)) && !s.walk(ctx, name, after, visit) {
				return false
			}
		} else if name > after && !visit(name, nil) {
			return false
		}
	}
	return true
}

// files returns the files of an object, or none if the object is missing.
func (s *Store) files(dir string) ([]fs.DirEntry, error) {
	entries, err := s.entries(dir)
	return slices.DeleteFunc(entries, fs.DirEntry.IsDir), err
}

func (s *Store) entries(dir string) ([]fs.DirEntry, error) {
	f, err := s.root.Open(dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil
	}
	if err != nil {
		return nil, s.explain(err)
	}
	defer f.Close()
	entries, err := f.ReadDir(-1)
	if errors.Is(err, fs.ErrNotExist) { // the directory was removed after it was opened
		return nil, nil
	}
	return entries, s.explain(err)
}
