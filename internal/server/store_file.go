package server

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"reparto/internal/engine/dispatch"
	"reparto/internal/store/disk"
)

// Disk configures a store in a data directory. Its field Log is overwritten, and OnDamage too if there is an HTTP port.
type Disk struct {
	disk.Options
	// Driver is required with the Store "file:DIRECTORY".
	Driver DiskDriver
}

// DiskDriver is filedriver.Driver. The program supplies it, so that one without a data directory, such as the demo,
// does not compile Pebble.
type DiskDriver interface {
	// Exists reports whether a store has been created in dir.
	Exists(dir string) bool
	// Open opens the store in dir, and sets the fields of o through which the dispatcher uses it.
	Open(ctx context.Context, dir string, with disk.Options, o *dispatch.Options) (disk.Store, error)
}

func defaultDisk() Disk {
	return Disk{Options: disk.Options{
		MinFree:         disk.DefaultMinFree,
		Checkpoints:     disk.DefaultCheckpoints,
		CheckpointLimit: disk.DefaultCheckpointLimit,
	}}
}

// openFile opens the file store in the directory dir, and sets the fields of o that refer to the store.
func (s *Server) openFile(ctx context.Context, dir string, o *dispatch.Options) (closeStore func() error, err error) {
	driver, with := s.o.Disk.Driver, s.o.Disk.Options
	if driver == nil {
		return nil, fmt.Errorf("%w: %q needs the file store, which this program lacks: use reparto-balancer",
			ErrStore, RedactStore(o.StoreName))
	}
	with.Log = s.o.Log
	if s.metrics != nil {
		with.OnDamage = s.metrics.StoreDamaged
	}
	if !driver.Exists(dir) {
		o.WorkerWait = min(o.WorkerWait, firstWorkerWait)
	}
	f, err := driver.Open(ctx, dir, with, o)
	if errors.Is(err, disk.ErrLeftOut) {
		return nil, fmt.Errorf("%w: %q %w", ErrStore, RedactStore(o.StoreName), err)
	}
	// ErrInUse means that another process has locked the data directory. The usual message advises choosing a different
	// directory. But the user of an embedded balancer probably wants the other process to run the jobs, and that
	// process would never see jobs in a different directory. So explain how to connect to that process instead.
	if errors.Is(err, disk.ErrInUse) && s.o.embedded() {
		return nil, fmt.Errorf("%w: the data directory %s is %w: stop that one first; or, to enqueue beside it, "+
			"set its Options.Listen, and call typed.Connect with that address in place of Start",
			ErrStore, dir, disk.ErrInUse)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrStore, err)
	}
	// While idle, an embedded balancer checks the health of its disk without writing. A standalone balancer makes
	// periodic test writes instead, since its monitoring must show a broken disk before a task is affected.
	if s.o.embedded() {
		o.InspectStore = f.Inspect
	}
	s.o.API.Checkpoint = f.Checkpoint
	place, err := filepath.Abs(dir)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%w: %w", ErrStore, err), f.Close())
	}
	s.dataPath = place
	return f.Close, nil
}
