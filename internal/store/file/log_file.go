package file

import (
	"io"
	"math"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// logAhead is the most zeros by which a log is extended. A shorter log is doubled.
	logAhead = 512 << 10
	// smallSync is the most bytes between two syncs for which a log is extended. With more,
	// writing each block twice costs more than it saves.
	smallSync = 48 << 10
)

// logFile is a write-ahead log that is extended with zeros ahead of its data.
//
// A sync takes about half as long if the file already has the blocks, because the file
// system then has no metadata to write; fallocate does not achieve that. Pebble reuses old
// logs for the same reason, but has none of full size in the first hundred megabytes after
// a start. It reads zeros after the last record like the rest of a reused log.
//
// Its methods must not be called concurrently.
type logFile struct {
	vfs.File
	written atomic.Int64 // bytes of data
	synced  int64
	size    int64 // of the file, unless written is greater
}

// asLog wraps a log that was just opened for writing from its beginning.
func asLog(f vfs.File) vfs.File {
	info, err := f.Stat()
	if err != nil {
		return &logFile{File: f, size: math.MaxInt64} // never extended
	}
	return &logFile{File: f, size: info.Size()}
}

func (f *logFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	f.written.Add(int64(n))
	return n, err
}

func (f *logFile) SyncData() error {
	written := f.written.Load()
	if written > f.size && written-f.synced <= smallSync {
		if err := f.extend(written); err != nil {
			return err
		}
	}
	f.synced = written
	return f.File.SyncData()
}

// extend writes zeros after the data. It writes small pieces, because Linux caches a large
// write as one large page, all of which each later sync must examine.
func (f *logFile) extend(written int64) error {
	const piece = 16 << 10
	zeros := make([]byte, piece)
	for f.size = written; f.size < written+min(written, logAhead); {
		clear(zeros) // a vfs.File may change what it is given
		n, err := f.WriteAt(zeros[f.size%piece:], f.size)
		if err != nil {
			return err
		}
		f.size += int64(n)
	}
	return nil
}

// logStart is the beginning of a log, open for reading.
type logStart struct {
	vfs.File
	r io.Reader
}

func (f logStart) Read(p []byte) (int, error) { return f.r.Read(p) }

// writtenSoFar limits f to its current data if it is a log that is being written. Otherwise
// a checkpoint could copy a part before it is overwritten and a later part afterwards, and
// Pebble refuses a log with such a hole.
func (g *gate) writtenSoFar(name string, f vfs.File) vfs.File {
	g.filed.Lock()
	defer g.filed.Unlock()
	for other := range g.files {
		if log, ok := other.File.(*logFile); ok && other.name == name {
			return logStart{f, io.LimitReader(f, log.written.Load())}
		}
	}
	return f
}
