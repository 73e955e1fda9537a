// Package disk has what a balancer must know of the file store before it opens one: the settings and the errors. It is
// separate from package file, so that a program which never opens a data directory does not compile Pebble.
package disk

import (
	"context"
	"errors"
	"log/slog"
	"time"
)

// Defaults of Options.
const (
	DefaultMinFree         = 256 << 20 // bytes
	DefaultCheckpoints     = 2
	DefaultCheckpointLimit = time.Minute
)

var (
	// ErrInUse means that another process, or another Store, has the directory open.
	ErrInUse = errors.New("in use by another balancer")
	// ErrLeftOut means that the program was built without the file store. Its text follows the store's name.
	ErrLeftOut = errors.New("needs the file store, which the build tag reparto_nofile leaves out: " +
		"build without that tag, or use PostgreSQL")
)

// Options has the fields of file.Options that a balancer sets. They are documented there.
type Options struct {
	MinFree, StopFree   int64
	Memory, Checkpoints int
	CheckpointLimit     time.Duration
	Log                 *slog.Logger
	OnDamage            func()
}

// Store has the methods of file.Store that a balancer needs beside those that its dispatcher calls.
type Store interface {
	Inspect(context.Context) error
	Checkpoint(context.Context) (directory string, err error)
	Close() error
}
