// Package faultfs provides a file system that fails on request, for tests.
//
//	disk := faultfs.New(vfs.Default)
//	s, err := file.Open(ctx, dir, file.Options{FS: disk.FS()})
//	disk.Break(faultfs.Fault{Op: faultfs.Sync, Name: ".seg", Kind: faultfs.Fails})
//	…
//	disk.Mend()
package faultfs

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Op is a kind of operation.
type Op string

// Operations. Rename includes the reuse of a file under a new name.
const (
	Create Op = "create"
	Close  Op = "close"
	Write  Op = "write"
	Sync   Op = "sync"
	Rename Op = "rename"
	Remove Op = "remove"
	Read   Op = "read" // all operations that change nothing
)

// Kind is the effect of a fault.
type Kind string

// Kinds of faults.
const (
	Fails      Kind = "fails"       // an I/O error; the operation has no effect
	FailsAfter Kind = "fails-after" // the operation takes effect but returns an error
	Hangs      Kind = "hangs"       // the operation blocks until Mend is called, then takes effect
)

// Fault describes which operations fail, and how.
type Fault struct {
	Op    Op     // empty: all operations that change something
	Name  string // part of the names of the affected files
	Kind  Kind
	Times int // how many times; 0: until Mend is called
}

// Disk is a file system with at most one fault at a time. Its methods may be called
// concurrently.
type Disk struct {
	fs vfs.FS

	mu     sync.Mutex // guards what follows
	fault  *Fault
	hits   int
	hit    chan struct{} // closed by the first hit
	mended chan struct{} // closed by Mend
}

// New returns a disk without a fault that stores its files in fs.
func New(fs vfs.FS) *Disk { return &Disk{fs: fs} }

// FS returns the file system of the disk.
func (d *Disk) FS() vfs.FS { return &faulty{d.fs, d} }

// Break sets a fault. The returned channel is closed when an operation first meets it.
func (d *Disk) Break(f Fault) (hit <-chan struct{}) {
	d.Mend()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fault, d.hits, d.hit, d.mended = &f, 0, make(chan struct{}), make(chan struct{})
	return d.hit
}

// Mend removes the fault. Blocked operations continue.
func (d *Disk) Mend() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fault != nil {
		d.fault = nil
		close(d.mended)
	}
}

// faultFor returns the fault that affects an operation, if any, and a channel that is
// closed when the fault is removed.
func (d *Disk) faultFor(op Op, name string) (*Fault, <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := d.fault
	if f == nil || f.Op != op && (f.Op != "" || op == Read) || !strings.Contains(d.fs.PathBase(name), f.Name) || f.Times > 0 && d.hits >= f.Times {
		return nil, nil
	}
	if d.hits++; d.hits == 1 {
		close(d.hit)
	}
	return f, d.mended
}

func (d *Disk) do(op Op, name string, do func() error) error {
	f, mended := d.faultFor(op, name)
	if f == nil {
		return do()
	}
	switch f.Kind {
	case Hangs:
		<-mended
		return do()
	case FailsAfter:
		if err := do(); err != nil {
			return err
		}
	}
	return &os.PathError{Op: string(op), Path: name, Err: syscall.EIO}
}

type faulty struct {
	vfs.FS
	disk *Disk
}

// open opens a file. If a fault returns an error after the file was opened, it closes
// the file.
func (fs *faulty) open(op Op, name string, open func() (vfs.File, error)) (vfs.File, error) {
	var f vfs.File
	err := fs.disk.do(op, name, func() (err error) { f, err = open(); return err })
	if err != nil {
		if f != nil {
			_ = f.Close()
		}
		return nil, err
	}
	return &file{f, fs.disk, name}, nil
}

func (fs *faulty) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.open(Create, name, func() (vfs.File, error) { return fs.FS.Create(name, c) })
}

func (fs *faulty) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return fs.open(Create, name, func() (vfs.File, error) { return fs.FS.OpenReadWrite(name, c, o...) })
}

func (fs *faulty) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.open(Rename, to, func() (vfs.File, error) { return fs.FS.ReuseForWrite(from, to, c) })
}

func (fs *faulty) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	return fs.open(Read, name, func() (vfs.File, error) { return fs.FS.Open(name, o...) })
}

func (fs *faulty) OpenDir(name string) (vfs.File, error) {
	return fs.open(Read, name, func() (vfs.File, error) { return fs.FS.OpenDir(name) })
}

func (fs *faulty) Remove(name string) error {
	return fs.disk.do(Remove, name, func() error { return fs.FS.Remove(name) })
}

func (fs *faulty) Rename(from, to string) error {
	return fs.disk.do(Rename, to, func() error { return fs.FS.Rename(from, to) })
}

func (fs *faulty) Link(from, to string) error {
	return fs.disk.do(Create, to, func() error { return fs.FS.Link(from, to) })
}

func (fs *faulty) Lock(name string) (io.Closer, error) { return fs.FS.Lock(name) }

func (fs *faulty) Unwrap() vfs.FS { return fs.FS }

type file struct {
	vfs.File
	disk *Disk
	name string
}

func (f *file) count(op Op, do func() (int, error)) (n int, err error) {
	err = f.disk.do(op, f.name, func() (err error) { n, err = do(); return err })
	return n, err
}

func (f *file) Close() error { return f.disk.do(Close, f.name, f.File.Close) }

func (f *file) Write(p []byte) (int, error) {
	return f.count(Write, func() (int, error) { return f.File.Write(p) })
}

func (f *file) WriteAt(p []byte, off int64) (int, error) {
	return f.count(Write, func() (int, error) { return f.File.WriteAt(p, off) })
}

func (f *file) ReadAt(p []byte, off int64) (int, error) {
	return f.count(Read, func() (int, error) { return f.File.ReadAt(p, off) })
}

func (f *file) Sync() error { return f.disk.do(Sync, f.name, f.File.Sync) }

func (f *file) SyncData() error { return f.disk.do(Sync, f.name, f.File.SyncData) }

func (f *file) SyncTo(n int64) (full bool, err error) {
	err = f.disk.do(Sync, f.name, func() (err error) { full, err = f.File.SyncTo(n); return err })
	return full, err
}

// String formats a fault for the names of tests and the standard input of their
// processes: operation, part of the name, kind and times. Parse reads it.
func (f Fault) String() string {
	return fmt.Sprintf("%s %q %s %d", f.Op, f.Name, f.Kind, f.Times)
}

// Parse parses the output of String.
func Parse(s string) (f Fault, err error) {
	_, err = fmt.Sscanf(s, "%s %q %s %d", &f.Op, &f.Name, &f.Kind, &f.Times)
	return f, err
}
