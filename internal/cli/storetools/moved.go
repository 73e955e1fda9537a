package storetools

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/core/task"
	"reparto/internal/store/file"
)

// movedFile is the file that "store copy --move" leaves in its source directory. It lists the files of the store with
// their sizes, and counts only while that list is true. So it loses its effect when a balancer opens the directory
// again, even a balancer of a release that does not know this file.
const movedFile = "MOVED"

// storeFile matches the names of the files that hold a store's data. Users may keep other files beside them.
var storeFile = regexp.MustCompile(`^(\d+\.(sst|log|seg)|MANIFEST-\d+)$`)

// Contents is what a directory holds.
type Contents int

const (
	// Empty means that the directory is missing, has no store, or has a store without tasks and settings.
	Empty Contents = iota
	// Occupied means that the store has tasks, schedules or other settings, or that Inspect can't rule that out.
	Occupied
	// Moved means that "store copy --move" has copied the store, and that no balancer has opened it since.
	Moved
)

// IsMoved reports whether Inspect would return Moved. It does not open the store.
func IsMoved(dir string) bool {
	marked, err := os.ReadFile(filepath.Join(dir, movedFile))
	if err != nil {
		return false
	}
	files, err := listFiles(dir)
	return err == nil && files != "" && files == string(marked)
}

// Inspect returns what dir holds, and changes no data. It blocks while the store is opened for reading. If that
// fails, for example because a balancer uses the store, Inspect returns Occupied.
func Inspect(ctx context.Context, dir string) Contents {
	files, err := listFiles(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && files == "":
		return Empty
	case IsMoved(dir):
		return Moved
	case isEmptyStore(ctx, dir):
		return Empty
	}
	return Occupied
}

func isEmptyStore(ctx context.Context, dir string) bool {
	s, err := file.Open(ctx, dir, file.Options{ReadOnly: true})
	if err != nil {
		return false
	}
	settings, settingsErr := s.Settings(ctx)
	tasks, next, listErr := s.List(ctx, task.Query{Limit: 1})
	if errors.Join(settingsErr, listErr, s.Close()) != nil {
		return false
	}
	settings = slices.DeleteFunc(settings, func(s task.Setting) bool { return s.Kind == task.BlobTag })
	return len(settings) == 0 && len(tasks) == 0 && next == ""
}

// listFiles returns a line with the name and the size of each file of the store in dir.
func listFiles(dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	var list strings.Builder
	for _, e := range entries {
		if !storeFile.MatchString(e.Name()) {
			continue
		}
		info, err := e.Info()
		if err != nil {
			// err is not wrapped, since fs.ErrNotExist would mean that the directory is missing.
			return "", fmt.Errorf("%s has changed meanwhile: %s", dir, err.Error())
		}
		fmt.Fprintln(&list, e.Name(), info.Size())
	}
	return list.String(), nil
}

// markMoved writes movedFile so that it survives a power loss. The caller holds the store's lock.
func markMoved(dir string) error {
	files, err := listFiles(dir)
	if err != nil {
		return err
	}
	f, err := os.Create(filepath.Join(dir, movedFile))
	if err != nil {
		return err
	}
	_, err = f.WriteString(files)
	// root may move the store of a service that has a user of its own, who must be able to read the file.
	if err := errors.Join(err, f.Chmod(0o644), f.Sync(), f.Close()); err != nil {
		return err
	}
	parent, err := vfs.Default.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(parent.Sync(), parent.Close())
}
