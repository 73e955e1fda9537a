//go:build !reparto_nofile

package server

import (
	"context"
	"errors"
	"fmt"

	"reparto/internal/engine/dispatch"
	"reparto/internal/store/file"
)

// No other file of this package may import the file store, so that the tag reparto_nofile leaves Pebble out.

type diskOptions = file.Options

func defaultDiskOptions() diskOptions {
	return diskOptions{
		MinFree:         file.DefaultMinFree,
		Checkpoints:     file.DefaultCheckpoints,
		CheckpointLimit: file.DefaultCheckpointLimit,
	}
}

// openFile is openStore for a data directory.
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
	if errors.Is(err, file.ErrInUse) && s.o.embedded() { // no worker would see the jobs in another directory
		return nil, fmt.Errorf("%w: the data directory %s is %w: stop that one first; or, to enqueue beside it, "+
			"set its Options.Listen, and call typed.Connect with that address in place of Start",
			ErrStore, dir, file.ErrInUse)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrStore, err)
	}
	o.Store, o.StoreFull, o.Survives = f, f.Full, func() bool { return true }
	o.Cold, o.Contents, o.StoreProgress = f, f, f.Progress
	if s.o.embedded() { // the program promises its monitoring to find a broken disk without a task
		o.InspectStore = f.Inspect
	}
	s.o.API.Checkpoint = f.Checkpoint
	return f.Close, nil
}
