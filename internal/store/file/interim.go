package file

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/core/task"
)

// Opening the database for writing needs disk space. If there is none, an interim instance
// serves the reads, and each Write tries to replace it; see Options.AwaitRoom.

// errInterim refuses a checkpoint of an interim instance.
var errInterim = errors.New("the disk has been full since the start: make room")

// startOrAwait opens the first instance, which may be an interim one.
func (s *Store) startOrAwait(ctx context.Context) error {
	if s.o.ReadOnly {
		return s.start(ctx)
	}
	_, err := s.space() // which may remove the reserve
	if s.lock == nil {
		err = syscall.ENOSPC
	}
	if err == nil || !s.o.AwaitRoom {
		err = s.start(ctx)
	}
	if !s.o.AwaitRoom || !noSpace(err) {
		return err
	}
	return s.startInterim(ctx)
}

// startInterim opens the database for reading. If there is none yet, it opens an empty one in
// memory. The caller holds the token, or has exclusive access to the store.
func (s *Store) startInterim(ctx context.Context) error {
	in, err := s.openReadOnly(ctx)
	if errors.Is(err, pebble.ErrDBDoesNotExist) {
		in = s.newInstance()
		in.gate = newGate(vfs.NewMem(), s.dir, in.die)
		if err = in.gate.FS.MkdirAll(s.dir, 0o700); err == nil {
			err = in.openWithin(ctx, true)
		}
	}
	if err != nil {
		return err
	}
	in.interim = true
	full := fmt.Errorf("%w: the data directory %s can't be opened for writing: make room", task.ErrDiskFull, s.dir)
	s.full.Store(&full)
	s.files = in.gate
	s.current.Store(in)
	return nil
}

func (s *Store) openReadOnly(ctx context.Context) (*instance, error) {
	if s.lock == nil {
		return nil, cmp.Or(s.checkUnused(), pebble.ErrDBDoesNotExist)
	}
	if err := checkMarkers(s.o.FS, s.dir); err != nil {
		return nil, err
	}
	if s.checkUnused() == nil {
		return nil, pebble.ErrDBDoesNotExist
	}
	in := s.newInstance()
	in.readOnly = true
	err := in.openWithin(ctx, false)
	if errors.Is(err, errNoFormat) { // the disk filled up while it was created
		err = pebble.ErrDBDoesNotExist
	}
	return in, err
}

// checkUnused returns an error if the directory may have tasks.
func (s *Store) checkUnused() error {
	names, err := s.o.FS.List(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if slices.ContainsFunc(names, func(name string) bool { return hasContent(s.o.FS, s.dir, name) }) {
		return errors.New("it has tasks that could not be loaded, since the disk had no room for its lock: make room, and restart the balancer")
	}
	return err
}

// endInterim replaces an interim instance with one that can write. The caller holds the token.
func (s *Store) endInterim(old *instance) (*instance, error) {
	if s.lock == nil {
		if err := s.checkUnused(); err != nil {
			return nil, err
		}
		if err := s.acquire(); err != nil {
			return nil, err
		}
	}
	if err := s.checkFiles(); err != nil {
		return nil, err
	}
	if err := s.tryDisk(); err != nil {
		return nil, err
	}
	old.abandon()
	if err := s.start(s.room.life); err != nil {
		s.files = newGate(s.o.FS, s.dir, nil) // the attempt may have replaced files
		return nil, errors.Join(fmt.Errorf("open the data directory %s for writing: %w", s.dir, err), s.startInterim(s.room.life))
	}
	return s.current.Load(), nil
}
