package file

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
)

// errDamaged marks stored values that differ from those written.
var errDamaged = record.ErrDamaged

// errNoSegment is damage that ends when the file is put back.
var errNoSegment = fmt.Errorf("is missing: %w", errDamaged)

// isLasting reports whether a read has met damage that no later read can get past.
func isLasting(err error) bool {
	return errors.Is(err, errDamaged) && !errors.Is(err, errNoSegment) || isDamage(err)
}

// decode is d.Record, but reports a damaged record and returns what record.Salvage leaves of it. stored
// is the final state in its key, or None.
func (in *instance) decode(
	d *record.Decoder, value []byte, r *task.Record, want record.Parts, stored task.State,
) (apart bool, err error) {
	if apart, err = d.Record(value, r, want); !errors.Is(err, errDamaged) {
		return apart, err
	}
	in.salvage(r, stored, err)
	d.Apart = d.Apart[:0]
	return false, nil
}

func (in *instance) salvage(r *task.Record, stored task.State, damage error) {
	in.damaged(fmt.Errorf("task %s: %w", r.ID, damage))
	record.Salvage(r, stored, damage)
}

// restore is the remedy for a data directory that can't be opened.
const restore = "keep it as it is, and restore a backup into another directory (docs/operate/storage.md, docs/operate/backup.md)"

// report informs the operator of damage that any caller has found. It calls OnDamage
// each time, and logs only the first occurrences.
func (s *Store) report(err error) {
	s.o.OnDamage()
	s.damageLog.Do(func() {
		s.o.Log.Error("stored data is damaged; what is not damaged is still served", "directory", s.dir, "error", err, "remedy", restore)
	})
}

// content matches the files that exist only in a complete database.
var content = regexp.MustCompile(`^\d+\.(sst|log|seg)$`)

// hasContent reports whether a file of the directory may have tasks. Pebble creates its empty log
// before its last marker, so a first start that fails may leave that log.
func hasContent(fs vfs.FS, dir, name string) bool {
	if !content.MatchString(name) {
		return false
	}
	info, err := fs.Stat(fs.PathJoin(dir, name))
	return err != nil || info.Size() > 0 || !strings.HasSuffix(name, ".log")
}

// Exists reports whether a store has been created in dir. It blocks for the disk.
func Exists(dir string) bool {
	names, _ := vfs.Default.List(dir) // Open reports the error
	return slices.ContainsFunc(names, content.MatchString)
}

// checkMarkers refuses a directory that Pebble would mistake for a new database and
// clear. Markers are empty files; their names identify the current files.
func checkMarkers(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	for _, marker := range [...]string{"marker.manifest.", "marker.format-version."} {
		found, has := "", false
		for _, name := range names {
			has = has || strings.HasPrefix(name, marker)
			if hasContent(fs, dir, name) {
				found = name
			}
		}
		if found != "" && !has {
			return fmt.Errorf("%w: it has tasks (%s), but no file %s*: %s", errDamaged, found, marker, restore)
		}
	}
	return nil
}

// checkEvery is the time between two checks for missing files while the store is busy.
const checkEvery = time.Second

// checkFiles returns an error if database files have been removed, because data written
// to them is lost. The caller holds the token.
func (s *Store) checkFiles() error {
	missing, err := s.files.missing()
	if err != nil {
		return fmt.Errorf("the data directory %s can't be listed: put it back, or restart the balancer to begin with an empty one: %w", s.dir, err)
	}
	if len(missing) > 0 {
		more := ""
		if len(missing) > 3 {
			more = fmt.Sprintf(" and %d more", len(missing)-3)
			missing = missing[:3]
		}
		return fmt.Errorf("files of the data directory %s are missing: %s%s: put them back, or stop the balancer and restore a backup (docs/operate/backup.md)", s.dir, strings.Join(missing, ", "), more)
	}
	s.checked = time.Now()
	return nil
}

// checkWritten reports acknowledged writes that the database has lost. The log can't
// show this: one that was cut looks like one whose last records were never written.
// The caller holds the token, or has exclusive access to the store.
func (s *Store) checkWritten(in *instance) {
	has := in.segments.last.Number
	if want := s.tally.written(); !in.uncounted && has < want {
		s.o.OnDamage()
		s.o.Log.Error("the end of the store's log is missing: acknowledged writes are lost; tasks may be gone, or run again",
			"directory", s.dir, "writes", want-has, "remedy", "find out what cut it; if the lost tasks matter, restore a backup (docs/operate/backup.md)")
	}
	s.tally.wrote(has)
}
