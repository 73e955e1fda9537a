package traffic

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync/atomic"
)

// Limits of the entries that wait for the disk. Further ones are dropped.
const (
	maxWaiting      = 4096
	maxWaitingBytes = 16 << 20
)

// Options configure a Recorder. All fields are required.
type Options struct {
	Path string
	// Sample is the share of the tasks to record, above 0 and up to 1.
	Sample float64
	// MaxBytes is the size of the file at which the recording ends.
	MaxBytes int64
	Log      *slog.Logger
}

// Recorder appends entries to a file in the background. A nil Recorder records nothing. Its methods
// may be called concurrently, but not with or after Close.
type Recorder struct {
	o       Options
	entries chan Entry
	waiting atomic.Int64 // bytes
	dropped atomic.Int64
	ended   atomic.Bool // the file is full or broken
	done    chan struct{}

	// Only write uses these until done is closed.
	file *os.File
	size int64
}

// Open creates the file, or continues a recording in it. Only its owner can read it afterwards.
func Open(o Options) (*Recorder, error) {
	if info, err := os.Lstat(o.Path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", o.Path)
	}
	file, err := os.OpenFile(o.Path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	r := &Recorder{o: o, file: file, entries: make(chan Entry, maxWaiting), done: make(chan struct{})}
	if r.size, err = prepare(file); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	o.Log.Info("recording the payloads and results of text clients", "file", o.Path, "sample", o.Sample, "max_bytes", o.MaxBytes)
	go r.write()
	return r, nil
}

// prepare makes a recording end with a whole line, and returns its size. It changes no other file.
func prepare(file *os.File) (size int64, err error) {
	if size, err = file.Seek(0, io.SeekEnd); err != nil {
		return 0, err
	}
	head, tail := make([]byte, min(size, 16)), make([]byte, min(size, maxLine+1))
	_, errHead := file.ReadAt(head, 0)
	_, errTail := file.ReadAt(tail, size-int64(len(tail)))
	if err := errors.Join(errHead, errTail); err != nil {
		return 0, err
	}
	last := tail[bytes.LastIndexByte(tail, '\n')+1:]
	if !begins(head) || !begins(last) {
		return 0, fmt.Errorf("%s exists and is no recording; name another file", file.Name())
	}
	switch err = file.Chmod(0o600); {
	case err != nil || len(last) == 0:
		return size, err
	case json.Valid(last):
		_, err = file.WriteString("\n")
		return size + 1, err
	default:
		return size - int64(len(last)), os.Truncate(file.Name(), size-int64(len(last)))
	}
}

// Samples reports whether to record the next task.
func (r *Recorder) Samples() bool {
	return r != nil && !r.ended.Load() && rand.Float64() < r.o.Sample
}

// Record never blocks. It drops the entry if the disk is too slow.
func (r *Recorder) Record(e Entry) {
	if r.waiting.Add(e.size()) <= maxWaitingBytes {
		select {
		case r.entries <- e:
			return
		default:
		}
	}
	r.waiting.Add(-e.size())
	r.dropped.Add(1)
}

func (e *Entry) size() int64 { return int64(len(e.Payload) + len(e.Result)) }

func (r *Recorder) write() {
	defer close(r.done)
	var lines bytes.Buffer
	encoder := json.NewEncoder(&lines)
	encoder.SetEscapeHTML(false)
	for e := range r.entries {
		r.waiting.Add(-e.size())
		switch before := lines.Len(); {
		case r.ended.Load():
		case encoder.Encode(e) != nil || lines.Len()-before > maxLine:
			lines.Truncate(before)
			r.dropped.Add(1)
		case r.size+int64(lines.Len()) > r.o.MaxBytes:
			lines.Truncate(before)
			r.ended.Store(true)
			r.o.Log.Info("the recording has reached its size, and ends", "file", r.o.Path)
		}
		if lines.Len() > 0 && (len(r.entries) == 0 || lines.Len() > 64<<10) {
			r.flush(&lines)
		}
	}
}

// flush writes whole lines. After an error, only the last line of the file can be torn.
func (r *Recorder) flush(lines *bytes.Buffer) {
	n, err := lines.WriteTo(r.file)
	if r.size += n; err != nil {
		lines.Reset()
		r.ended.Store(true)
		r.o.Log.Warn("the recording can't be written, and ends", "error", err)
	}
}

// Close writes the remaining entries.
func (r *Recorder) Close() error {
	if r == nil {
		return nil
	}
	close(r.entries)
	<-r.done
	if n := r.dropped.Load(); n > 0 {
		r.o.Log.Warn("the recording lacks tasks that were too large, or came faster than the disk took them", "tasks", n)
	}
	return r.file.Close()
}
