// Package kept keeps files that are slow to make for the tests of other packages and of later
// runs. They are in the directory reparto-test of the user's cache, which may be deleted at any time.
package kept

import (
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
)

// Get creates the file at path from the one that Put has kept under the same base name, and reports
// whether there was one. The file may be replaced or deleted, but not changed in place.
func Get(path string) bool {
	from, err := place(path)
	return err == nil && duplicate(from, path)
}

// Put keeps a file, if there is a cache with room. No process sees only a part of it.
func Put(path string) {
	if to, err := place(path); err == nil {
		duplicate(path, to)
	}
}

func place(path string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "reparto-test")
	return filepath.Join(dir, filepath.Base(path)), os.MkdirAll(dir, 0o700)
}

// duplicate links or copies a file. Another process makes the copy: a child that this one forks
// meanwhile would hold the file open for writing, and a program can't start while it is.
func duplicate(from, to string) bool {
	partial := to + "." + rand.Text()
	defer func() { _ = os.Remove(partial) }()
	return (os.Link(from, partial) == nil || exec.Command("cp", from, partial).Run() == nil) && os.Rename(partial, to) == nil
}
