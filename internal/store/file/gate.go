package file

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/store/segment"
)

// errGate is returned by reads of an instance that was abandoned.
var errGate = errors.New("this instance of the database was given up after an error")

// gate is the file system of one instance of the database.
//
// Pebble does not survive most disk errors. It panics in its own goroutines, with its
// locks in an inconsistent state, which ends the process. The gate therefore hides such
// errors from Pebble. If Pebble can't continue without a failed operation, the gate
// calls fail, which abandons the instance, and reports success. From then on, each
// change by the instance succeeds without effect, and each read fails with errGate. So
// the instance can be closed normally and never touches the files of the next instance.
//
// Every operation holds mu for reading. shut takes it for writing, so it returns only
// when no operation is running.
type gate struct {
	vfs.FS
	dir  string
	fail func(error) // must not block
	// tally records the writes to the manifest; nil: no record.
	tally *tally
	// tableRoom reports whether tables may grow; nil: always. tableBytes counts what was written
	// to them.
	tableRoom  func() bool
	tableBytes atomic.Int64
	dead       atomic.Bool
	died       <-chan struct{} // ends a pause, for which closing the database would wait
	// resume is the earliest time at which new tables may be created, in nanoseconds
	// since 1970; see slowDown.
	resume atomic.Int64

	// syncing is open while a commit may be in the database but not yet on disk; see awaitSync.
	syncing atomic.Pointer[chan struct{}]

	operations operations // see Store.Progress

	mu    sync.RWMutex
	filed sync.Mutex
	files map[*gateFile]struct{} // open files; guarded by filed
	names map[string]struct{}    // files that must exist in dir; guarded by filed
}

// newGate returns a gate between the database in dir and fs.
func newGate(fs vfs.FS, dir string, fail func(error)) *gate {
	return &gate{FS: fs, dir: fs.PathJoin(dir), fail: fail, files: map[*gateFile]struct{}{}, names: map[string]struct{}{}}
}

// shut blocks all further operations and closes the open files.
func (g *gate) shut() {
	g.dead.Store(true)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.filed.Lock()
	defer g.filed.Unlock()
	for f := range g.files {
		_ = f.File.Close() // its writes have failed already, and the next instance reads the disk again
	}
	clear(g.files)
}

// enter begins an operation; leave ends it. enter returns false if the instance was
// abandoned.
func (g *gate) enter() bool {
	if g.dead.Load() { // check before locking: shut may be waiting for an operation that hangs
		return false
	}
	g.mu.RLock()
	if g.dead.Load() {
		g.mu.RUnlock()
		return false
	}
	g.operations.begin()
	return true
}

func (g *gate) leave() {
	g.operations.end()
	g.mu.RUnlock()
}

// read runs an operation that changes nothing.
func (g *gate) read(op func() error) error {
	if !g.enter() {
		return errGate
	}
	defer g.leave()
	return op()
}

// kind determines what happens if a change of a file fails.
type kind uint8

const (
	vital   kind = iota // the instance is abandoned
	table               // Pebble gets the error and creates the table again later
	outside             // not in the database's directory: Pebble's caller gets the error
)

func (g *gate) kind(name string) kind {
	switch {
	case g.PathDir(name) != g.dir:
		return outside
	case strings.HasSuffix(name, ".sst"):
		return table
	}
	return vital
}

// dirKind returns the kind of a directory. Changes to the database's own directory must
// be durable.
func (g *gate) dirKind(dir string) kind {
	if g.PathJoin(dir) == g.dir {
		return vital
	}
	return outside
}

// change runs an operation that changes a file.
func (g *gate) change(what, name string, k kind, op func() error) error {
	if !g.enter() {
		if k == outside {
			return errGate
		}
		return nil
	}
	defer g.leave()
	err := op()
	if err == nil || k != vital {
		return err
	}
	g.fail(fmt.Errorf("%s %s: %w", what, name, err))
	return nil
}

// open opens a file for writing.
func (g *gate) open(what, name string, open func() (vfs.File, error)) (vfs.File, error) {
	f := &gateFile{gate: g, name: name, kind: g.kind(name), writes: true}
	if f.kind == vital {
		_, _ = fmt.Sscanf(g.PathBase(name), "MANIFEST-%d", &f.manifest) // stays 0 for other files
	}
	err := g.change(what, name, f.kind, func() (err error) {
		if f.File, err = open(); err == nil {
			if f.kind == table {
				f.File = asTable(f.File)
			}
			g.opened(f)
			g.added(name)
		}
		if err == nil && f.manifest > 0 { // Pebble would create the marker that names it first
			err = syncDirectory(g.FS, g.dir)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (g *gate) openToRead(name string, k kind, open func() (vfs.File, error)) (vfs.File, error) {
	f := &gateFile{gate: g, name: name, kind: k}
	err := g.read(func() (err error) {
		if f.File, err = open(); err == nil {
			g.opened(f)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (g *gate) opened(f *gateFile) {
	g.filed.Lock()
	defer g.filed.Unlock()
	g.files[f] = struct{}{}
}

// added and removed track the files that must exist in the directory. Call removed before
// the operation and added after it, so that a concurrent check never reports a file as
// missing.
func (g *gate) added(name string) {
	if g.kind(name) == outside {
		return
	}
	g.filed.Lock()
	defer g.filed.Unlock()
	g.names[g.PathBase(name)] = struct{}{}
}

func (g *gate) removed(name string) {
	if g.kind(name) == outside {
		return
	}
	g.filed.Lock()
	defer g.filed.Unlock()
	delete(g.names, g.PathBase(name))
}

// expect records the database's files that exist before it is opened. They must not
// disappear.
func (g *gate) expect() error {
	names, err := g.FS.List(g.dir)
	for _, name := range names {
		if isDatabase(name) {
			g.added(g.PathJoin(g.dir, name))
		}
	}
	return err
}

// expects reports whether any files must exist.
func (g *gate) expects() bool {
	g.filed.Lock()
	defer g.filed.Unlock()
	return len(g.names) > 0
}

// isDatabase reports whether a file in the data directory is a segment or belongs to Pebble.
func isDatabase(name string) bool {
	return strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".log") || strings.HasSuffix(name, segment.Suffix) ||
		strings.HasPrefix(name, "MANIFEST-") || strings.HasPrefix(name, "OPTIONS-") || strings.HasPrefix(name, "marker.")
}

// missing returns the files that another program has removed, or an error if the
// directory can't be listed. It also works for a dead instance.
func (g *gate) missing() ([]string, error) {
	g.filed.Lock()
	want := make([]string, 0, len(g.names))
	for name := range g.names {
		want = append(want, name)
	}
	g.filed.Unlock()
	there, err := g.FS.List(g.dir)
	if err != nil {
		return nil, err
	}
	slices.Sort(there)
	want = slices.DeleteFunc(want, func(name string) bool {
		_, is := slices.BinarySearch(there, name)
		return is
	})
	g.filed.Lock()
	defer g.filed.Unlock()
	want = slices.DeleteFunc(want, func(name string) bool { // the instance has deleted them since
		_, still := g.names[name]
		return !still
	})
	slices.Sort(want)
	return want, nil
}

// retryPause is the pause after a failed flush or compaction.
const retryPause = time.Second

// slowDown delays the next new table by retryPause.
func (g *gate) slowDown() { g.resume.Store(time.Now().Add(retryPause).UnixNano()) }

// pause waits until new tables may be created. It holds no lock that shut needs.
func (g *gate) pause() {
	if wait := min(time.Until(time.Unix(0, g.resume.Load())), retryPause); wait > 0 && !g.dead.Load() { // the clock may have been set back
		select {
		case <-time.After(wait):
		case <-g.died:
		}
	}
}

// awaitSync returns once all commits that the database had at the call are on disk, or the
// instance is dead.
func (g *gate) awaitSync() {
	if synced := g.syncing.Load(); synced != nil {
		<-*synced
	}
}

func (g *gate) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if g.kind(name) == table {
		g.pause()
		g.awaitSync() // a table must not have a commit that the log may lose
	}
	return g.open("create", name, func() (vfs.File, error) { return g.FS.Create(name, c) })
}

// createSegment creates a file for a segment.Writer.
func (g *gate) createSegment(name string) (vfs.File, error) {
	return g.open("create", name, func() (vfs.File, error) {
		f, err := g.FS.Create(name, vfs.WriteCategoryUnspecified)
		if err != nil {
			return nil, err
		}
		return direct(f), nil
	})
}

func (g *gate) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	return g.openToRead(name, outside, func() (vfs.File, error) { return g.FS.Open(name, opts...) })
}

func (g *gate) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return g.open("open", name, func() (vfs.File, error) { return g.FS.OpenReadWrite(name, c, opts...) })
}

func (g *gate) OpenDir(name string) (vfs.File, error) {
	return g.openToRead(name, g.dirKind(name), func() (vfs.File, error) { return g.FS.OpenDir(name) })
}

func (g *gate) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return g.open("reuse "+g.PathBase(from)+" as", to, func() (vfs.File, error) {
		g.removed(from)
		return g.FS.ReuseForWrite(from, to, c)
	})
}

func (g *gate) Link(from, to string) error {
	return g.change("link", to, g.kind(to), func() error {
		err := g.FS.Link(from, to)
		if err == nil {
			g.added(to)
		}
		return err
	})
}

func (g *gate) Rename(from, to string) error {
	return g.change("rename", to, g.kind(to), func() error {
		g.removed(from)
		err := g.FS.Rename(from, to)
		if err == nil {
			g.added(to)
		}
		return err
	})
}

// Remove returns its error, after which Pebble leaves the file to the next instance.
func (g *gate) Remove(name string) error { return g.remove(name, g.FS.Remove) }

func (g *gate) RemoveAll(name string) error { return g.remove(name, g.FS.RemoveAll) }

func (g *gate) remove(name string, remove func(string) error) error {
	if !g.enter() {
		return nil
	}
	defer g.leave()
	g.removed(name)
	return remove(name)
}

// MkdirAll creates directories with access only for their owner, like the store's.
func (g *gate) MkdirAll(dir string, perm os.FileMode) error {
	return g.change("make", dir, outside, func() error { return g.FS.MkdirAll(dir, perm&0o700) })
}

// List abandons the instance if it fails, and then returns no names. pebble.Open lists
// the directory last; if that returned an error, it would free memory that its
// compactions still use.
func (g *gate) List(dir string) (names []string, err error) {
	err = g.change("list", dir, g.dirKind(dir), func() (err error) { names, err = g.FS.List(dir); return err })
	return names, err
}

func (g *gate) Stat(name string) (info vfs.FileInfo, err error) {
	err = g.read(func() (err error) { info, err = g.FS.Stat(name); return err })
	return info, err
}

// Lock does nothing, because the store itself holds the directory's lock for all
// instances.
func (g *gate) Lock(string) (io.Closer, error) { return unlocked{}, nil }

func (g *gate) Unwrap() vfs.FS { return g.FS }

type unlocked struct{}

func (unlocked) Close() error { return nil }
