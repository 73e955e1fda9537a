package segment

import (
	"io"
	"unsafe"
)

const (
	// block is the alignment of each write, in the file and in memory, as direct I/O demands.
	block = 4096
	// maxAhead is the most zeros by which a segment is extended. A shorter one is doubled.
	maxAhead = 512 << 10
	// smallSync is the largest average of bytes per Sync for which a segment is extended. With
	// more, writing each block twice costs more than it saves.
	smallSync = 64 << 10
	// keptBuffer is the size up to which the buffer is kept even if it is mostly unused.
	keptBuffer = 4 << 20
)

// File is a segment that is open for writing.
type File interface {
	io.WriterAt
	SyncData() error
}

// Writer appends entries to a segment. The zero value writes to an empty file. Its methods
// must not be called concurrently.
//
// It writes whole blocks, and so repeats the last one until that is full. If writes are small,
// it extends the file with zeros ahead of them. A sync then takes about half as long, because the
// file system has no metadata to write; fallocate does not achieve that.
type Writer struct {
	buffer []byte // the segment from start on
	start  int64  // a multiple of block
	synced int64  // end of the entries on disk
	filled int64  // length of the file
	syncs  int64
}

// Size returns the length of all entries, including those that are not yet written.
func (w *Writer) Size() int64 { return w.start + int64(len(w.buffer)) }

// Pending returns the bytes that were added since the last Sync.
func (w *Writer) Pending() int { return int(w.Size() - w.synced) }

// Grow makes room in memory for n more bytes.
func (w *Writer) Grow(n int) {
	if need := len(w.buffer) + n + block; need > cap(w.buffer) {
		w.buffer = append(aligned(need+len(w.buffer)/2), w.buffer...)
	}
}

// Add appends an entry in memory and returns its position. The entry must end below 4 GiB.
func (w *Writer) Add(key, value []byte) (offset, size int64) {
	offset = w.Size()
	w.Grow(headerSize + len(key) + len(value))
	w.buffer = Append(w.buffer, key, value)
	return offset, w.Size() - offset
}

// Discard drops the entries that were added since the last Sync.
func (w *Writer) Discard() { w.buffer = w.buffer[:w.synced-w.start] }

// Sync writes the added entries to f, and blocks until they are on disk. After an error, the
// Writer and the file must not be used for further entries.
func (w *Writer) Sync(f File) error {
	used, length := len(w.buffer), roundUp(len(w.buffer))
	if w.syncs++; w.start+int64(length) > w.filled && w.Size()/w.syncs <= smallSync {
		length += roundUp(int(min(w.Size(), maxAhead)))
	}
	w.Grow(length - used)
	clear(w.buffer[used:length])
	if _, err := f.WriteAt(w.buffer[:length], w.start); err != nil {
		return err
	}
	if err := f.SyncData(); err != nil {
		return err
	}
	w.synced, w.filled = w.Size(), max(w.filled, w.start+int64(length))
	rest := w.buffer[used-used%block:]
	if cap(w.buffer) > max(keptBuffer, 8*used) {
		w.buffer = aligned(2 * block)
	}
	w.buffer, w.start = append(w.buffer[:0], rest...), w.synced-int64(len(rest))
	return nil
}

// Reset prepares the Writer for another empty file.
func (w *Writer) Reset() { *w = Writer{buffer: w.buffer[:0]} }

func roundUp(n int) int { return (n + block - 1) / block * block }

// aligned returns an empty slice for at least n bytes, at an address that is a multiple of block.
func aligned(n int) []byte {
	b := make([]byte, n+block)
	return b[-uintptr(unsafe.Pointer(&b[0]))%block:][:0]
}
