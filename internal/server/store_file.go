//go:build !reparto_nofile

package server

import (
	"context"
	"errors"
	"fmt"

	"reparto/internal/engine/dispatch"
	"reparto/internal/store/file"
)

// Only this file of the package may import the file store. The build tag reparto_nofile excludes this file, and so
// keeps Pebble, the database library of the file store, out of the binary.

type diskOptions = file.Options

func defaultDiskOptions() diskOptions {
	return diskOptions{
		MinFree:         file.DefaultMinFree,
		Checkpoints:     file.DefaultCheckpoints,
		CheckpointLimit: file.DefaultCheckpointLimit,
	}
}

// openFile opens the file store in the directory dir, and sets the fields of o that refer to the store.
func (s *Server) openFile(ctx context.Context, dir string, o *dispatch.Options) (closeStore func() error, err error) {
	disk := s.o.Disk
	disk.Log, disk.CloseLimit, disk.AwaitRoom = s.o.Log, o.StoreLimit, true
	if s.metrics != nil {
		disk.OnDamage = s.metrics.StoreDamaged
	}
	if !file.Exists(dir) {
		o.WorkerWait = min(o.WorkerWait, firstWorkerWait)
	}
	f, err := file.Open(ctx, dir, disk)
	// ErrInUse means that another process has locked the data directory. The usual message advises choosing a different
	// directory. But the user of an embedded balancer probably wants the other process to run the jobs, and that
	// process would never see jobs in a different directory. So explain how to connect to that process instead.
	if errors.Is(err, file.ErrInUse) && s.o.embedded() {
		return nil, fmt.Errorf("%w: the data directory %s is %w: stop that one first; or, to enqueue beside it, "+
			"set its Options.Listen, and call typed.Connect with that address in place of Start",
			ErrStore, dir, file.ErrInUse)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrStore, err)
	}
	o.Store, o.StoreFull, o.Survives = f, f.Full, func() bool { return true }
	o.Cold, o.Contents, o.StoreProgress = f, f, f.Progress
	// While idle, an embedded balancer checks the health of its disk without writing. A standalone balancer makes
	// periodic test writes instead, since its monitoring must show a broken disk before a task is affected.
	if s.o.embedded() {
		o.InspectStore = f.Inspect
	}
	s.o.API.Checkpoint = f.Checkpoint
	return f.Close, nil
}
