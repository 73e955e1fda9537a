package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// lockFile is locked by the process that has the directory open.
	lockFile = "LOCK"
	// checkpointsDir holds the checkpoints. It is below the store's directory, so that
	// both are on one file system and tables can be hard links.
	checkpointsDir = "checkpoints"
	// unfinished is the suffix of a checkpoint that is still being made.
	unfinished = ".part"
	// checkpointName is the name of a checkpoint: its time in UTC. Names sort by age.
	checkpointName = "20060102T150405.000Z"
)

// errCheckpointing is returned by Checkpoint while another one is running.
var errCheckpointing = errors.New("another checkpoint is being made: try again when it is done")

// Checkpoint copies the current store into a new directory and returns its absolute
// path. The copy contains everything that Write acknowledged before the call, and can
// be opened as a store. Tables are hard links, so a copy takes little time and space at
// first. It needs more space later, when the store deletes its own links. Only the
// newest Options.Checkpoints are kept, and any that is open as a store.
//
// Writes and reads continue during the copy. Checkpoint returns when ctx ends or after
// Options.CheckpointLimit. After an error, the incomplete copy is removed as soon as
// the disk answers; until then, another Checkpoint fails.
func (s *Store) Checkpoint(ctx context.Context) (dir string, err error) {
	if s.o.ReadOnly {
		return "", errReadOnly
	}
	if !s.checkpointing.CompareAndSwap(false, true) {
		return "", errCheckpointing
	}
	ctx, cancel := context.WithTimeoutCause(ctx, s.o.CheckpointLimit,
		fmt.Errorf("the disk has not finished it within %v", s.o.CheckpointLimit))
	defer cancel()
	type result struct {
		dir string
		err error
	}
	done := make(chan result) // unbuffered: if the caller has gone, the copy is removed
	go func() {
		r := result{}
		in, err := s.read()
		if r.err = err; err == nil {
			defer in.using.RUnlock() // Close waits for this goroutine
			r.dir, r.err = s.checkpoint(in)
		}
		s.checkpointing.Store(false) // before the caller returns, because it may start another
		select {
		case done <- r:
		case <-ctx.Done():
			if r.err == nil {
				_ = s.o.FS.RemoveAll(r.dir) // if this fails, a complete checkpoint stays, like any other
			}
		}
	}()
	select {
	case r := <-done:
		dir, err = r.dir, r.err
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if err == errClosed {
		return "", err
	}
	if err != nil {
		return "", fmt.Errorf("make a checkpoint of %s: %w", s.dir, err)
	}
	if absolute, err := filepath.Abs(dir); err == nil {
		dir = absolute
	}
	return dir, nil
}

// checkpoint makes a copy under a temporary name and renames it once it is complete.
// The caller holds the instance's reading lock.
func (s *Store) checkpoint(in *instance) (dir string, err error) {
	fs := s.o.FS
	above := fs.PathJoin(s.dir, checkpointsDir)
	dir = fs.PathJoin(above, time.Now().UTC().Format(checkpointName))
	part := dir + unfinished
	if in.interim {
		return "", errInterim
	}
	if err := s.roomForCheckpoint(in); err != nil {
		return "", err
	}
	err = makeDirectory(fs, above)
	if err == nil {
		err = in.run(func() error {
			// A checkpoint has no tally, so only its tables can show that a write is missing.
			if err := in.flush(s.closing); err != nil {
				return err
			}
			return in.copyTo(part)
		})
	}
	if err == nil {
		// Create the lock file now. Otherwise an export by another user would create it
		// and own it.
		var lock io.Closer
		if lock, err = fs.Lock(fs.PathJoin(part, lockFile)); err == nil {
			err = lock.Close()
		}
	}
	if err == nil {
		err = fs.Rename(part, dir)
	}
	if err == nil {
		err = syncDirectory(fs, above)
	}
	if err != nil {
		if in.dead() {
			in.gate.shut() // the instance may still be writing there
		}
		return "", errors.Join(err, fs.RemoveAll(part), fs.RemoveAll(dir))
	}
	s.removeOldCheckpoints()
	return dir, nil
}

// roomForCheckpoint returns an error if the disk lacks space for the newest segment, which
// is the only large part that is copied.
func (s *Store) roomForCheckpoint(in *instance) error {
	usage, err := s.o.FS.GetDiskUsage(s.dir)
	if err != nil {
		return nil // the file system does not report its free space: assume that it is enough
	}
	if log := in.segments.synced.Load().Size; int64(usage.AvailBytes) < s.o.MinFree+log {
		return fmt.Errorf("the disk has %d MiB free; a checkpoint takes %d MiB and must leave %d MiB: make room",
			usage.AvailBytes>>20, log>>20+1, s.o.MinFree>>20)
	}
	return nil
}

// removeOldCheckpoints removes all but the newest checkpoints. It tries again after the
// next checkpoint if one can't be removed.
func (s *Store) removeOldCheckpoints() {
	names := s.checkpoints()
	for _, name := range names[:max(len(names)-s.o.Checkpoints, 0)] {
		old := s.o.FS.PathJoin(s.dir, checkpointsDir, name)
		lock, err := s.o.FS.Lock(s.o.FS.PathJoin(old, lockFile))
		if err != nil {
			continue // in use by an export
		}
		if err := removeLocked(s.o.FS, old, lock); err != nil {
			s.o.Log.Warn("an old checkpoint can't be removed", "directory", old, "error", err)
		}
	}
}

// removeLocked removes a directory, and closes its lock. The content goes first, so that no export reads a part of
// it. The lock's file goes last, since Windows can't remove it while it is open.
func removeLocked(fs vfs.FS, dir string, lock io.Closer) error {
	if err := errors.Join(removeContent(fs, dir), lock.Close()); err != nil {
		return err
	}
	return fs.RemoveAll(dir)
}

// checkpoints returns the names of all complete checkpoints, oldest first.
func (s *Store) checkpoints() []string {
	names, err := s.o.FS.List(s.o.FS.PathJoin(s.dir, checkpointsDir))
	if err != nil {
		return nil // there are no checkpoints
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		_, err := time.Parse(checkpointName, name)
		return err != nil
	})
	slices.Sort(names)
	return names
}

// removeUnfinishedCheckpoints removes incomplete checkpoints, which a killed balancer
// may leave.
func removeUnfinishedCheckpoints(dir string, o Options) {
	above := o.FS.PathJoin(dir, checkpointsDir)
	names, err := o.FS.List(above)
	if err != nil {
		return // there are no checkpoints
	}
	for _, name := range names {
		if !strings.HasSuffix(name, unfinished) {
			continue
		}
		if err := o.FS.RemoveAll(o.FS.PathJoin(above, name)); err != nil {
			o.Log.Warn("an unfinished checkpoint can't be removed", "directory", o.FS.PathJoin(above, name), "error", err)
		}
	}
}

func syncDirectory(fs vfs.FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
