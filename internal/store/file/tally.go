package file

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// tallyName is the name of the tally's file in the database's directory.
const tallyName = "written"

// tally records how much data is certainly on disk. With it the store notices if the
// end of a file is missing, which would look like a crash during a write.
//
// The tally is written after each sync, but not synced itself. It survives the end of
// the process. After a power loss it may be older than the database's files, but never
// newer.
type tally struct {
	f vfs.File

	mu  sync.Mutex // guards what follows
	now tallied
}

// tallied is the content of the tally's file.
type tallied struct {
	Written  uint64 // number of the last acknowledged commit
	Manifest uint64 // number of the last synced manifest
	Size     uint64 // number of its bytes that were synced
	Sum      uint32 // their checksum
	Check    uint32 // checksum of the fields above
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (t *tallied) encode() []byte {
	b, _ := binary.Append(nil, binary.BigEndian, t) // can't fail, because the struct holds only numbers
	binary.BigEndian.PutUint32(b[len(b)-4:], crc32.Checksum(b[:len(b)-4], castagnoli))
	return b
}

// openTally reads the tally of an earlier run. Invalid content counts as an empty
// tally.
//
// With readOnly it creates no file. If the file is missing, it returns nil.
func openTally(fs vfs.FS, dir string, readOnly bool) (*tally, error) {
	name := fs.PathJoin(dir, tallyName)
	var f vfs.File
	var err error
	if readOnly {
		f, err = fs.Open(name)
		if errors.Is(err, os.ErrNotExist) {
			return nil, nil
		}
	} else {
		f, err = fs.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	}
	if err != nil {
		return nil, err
	}
	t := &tally{f: f}
	b := make([]byte, binary.Size(t.now))
	if n, _ := f.ReadAt(b, 0); n == len(b) && crc32.Checksum(b[:n-4], castagnoli) == binary.BigEndian.Uint32(b[n-4:]) {
		_, _ = binary.Decode(b, binary.BigEndian, &t.now) // can't fail, because b has the right length
	}
	return t, nil
}

// written returns the number of the last acknowledged commit, or 0 if t is nil.
func (t *tally) written() uint64 {
	if t == nil {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.now.Written
}

// wrote records a Write that is on disk. If this fails, the only consequence is that
// later damage may go unnoticed.
func (t *tally) wrote(number uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.now.Written = number
	_, _ = t.f.WriteAt(t.now.encode(), 0)
}

// synced records how much of a manifest is on disk.
func (t *tally) synced(manifest, size uint64, sum uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.now.Manifest, t.now.Size, t.now.Sum = manifest, size, sum
	_, _ = t.f.WriteAt(t.now.encode(), 0)
}

// checkManifest returns an error if synced data is missing from the current manifest.
// Pebble would continue without the tables that the manifest no longer lists, and
// delete them.
func (t *tally) checkManifest(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	name := manifestName(t.now.Manifest)
	current := false
	for _, n := range names {
		current = current || strings.HasPrefix(n, "marker.manifest.") && strings.HasSuffix(n, "."+name)
	}
	if !current || t.now.Size == 0 {
		return nil // another manifest is in use, about which nothing is recorded
	}
	f, err := fs.Open(fs.PathJoin(dir, name))
	if err != nil {
		return err // pebble.Open would fail too
	}
	sum := crc32.New(castagnoli)
	n, err := io.Copy(sum, io.LimitReader(f, int64(t.now.Size)))
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if uint64(n) < t.now.Size || sum.Sum32() != t.now.Sum {
		return fmt.Errorf("%w: %s, which names all tables, is not what was written: %s", errDamaged, name, restore)
	}
	return nil
}

func manifestName(number uint64) string { return fmt.Sprintf("MANIFEST-%06d", number) }
