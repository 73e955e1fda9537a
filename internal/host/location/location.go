// Package location normalises where a store or a file is, as people type it.
package location

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

var schemeForm = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]+:`)

// Location returns the normal form of where a store or a server is, such as postgres://HOST or
// file:DIRECTORY: its scheme is in lower case, and a directory is as Path returns it.
func Location(s string) (string, error) {
	s = strings.TrimSpace(s)
	scheme := strings.ToLower(schemeForm.FindString(s))
	rest := s[len(scheme):]
	if scheme != "file:" {
		return scheme + rest, nil
	}
	if name, ok := strings.CutPrefix(rest, "//"); ok && !strings.HasPrefix(name, "/") {
		return "", fmt.Errorf("two slashes are ambiguous: want file:%.100s for a directory below this one, or file:/%.100[1]s for one below the root", name)
	}
	dir, err := Path(rest)
	return scheme + dir, err
}

// Path replaces a ~ at the beginning of a path with the home directory, since no shell does that
// in a file or after file:. If a directory named ~ has that path, Path returns an error: it may hold
// the data that the user means.
func Path(path string) (string, error) {
	rest, ok := strings.CutPrefix(path, "~")
	if !ok || rest != "" && !os.IsPathSeparator(rest[0]) {
		return path, nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("want a path without ~: %w", err)
	}
	if exists(path) {
		return "", fmt.Errorf("~ is ambiguous, since ./%[1]s exists: want ./%[1]s or %s", path, filepath.Join(home, rest))
	}
	return filepath.Join(home, rest), nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
