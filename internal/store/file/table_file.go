package file

import (
	"bufio"
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// tableBuffer is the size of the writes to a table. Pebble writes 4 KiB at a time, which
// costs about as much processor time as building the table.
const tableBuffer = 128 << 10

// tableFile is a new table with buffered writes. Pebble syncs a table before it uses it.
// Close discards unsynced data. Its methods must not be called concurrently.
type tableFile struct {
	vfs.File
	buffer *bufio.Writer
}

func asTable(f vfs.File) vfs.File { return &tableFile{f, bufio.NewWriterSize(f, tableBuffer)} }

func (f *tableFile) Write(p []byte) (int, error) { return f.buffer.Write(p) }

func (f *tableFile) Sync() error { return errors.Join(f.buffer.Flush(), f.File.Sync()) }

func (f *tableFile) SyncData() error { return errors.Join(f.buffer.Flush(), f.File.SyncData()) }

func (f *tableFile) SyncTo(int64) (full bool, err error) { return true, f.SyncData() }
