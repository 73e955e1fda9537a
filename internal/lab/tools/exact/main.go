// Exact writes a build overlay that makes Go's runtime deterministic, and prints the overlay's path. With the overlay,
// each seed of the simulation repeats exactly. Run it in the module's root:
//
//	go test -overlay "$(internal/lab/run exact)" ./internal/test/sim -run Clusters -sim.seeds 7
//
// It changes neither the repository nor the installed Go.
package main

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// knownGo is the Go release for which this tool's patches to the runtime were written.
const knownGo = "go1.27"

func main() {
	path, err := run()
	if err != nil {
		fmt.Fprintln(os.Stderr, "exact: seeds will not repeat exactly:", err)
		os.Exit(1)
	}
	fmt.Println(path)
}

func run() (overlay string, _ error) {
	encoded, err := exec.Command("go", "env", "-json", "GOROOT", "GOVERSION", "GOMODCACHE").Output()
	if err != nil {
		return "", fmt.Errorf("go env: %w", err)
	}
	var installed toolchain
	if err := json.Unmarshal(encoded, &installed); err != nil {
		return "", fmt.Errorf("go env: %w", err)
	}
	files, err := installed.changedFiles()
	if err != nil {
		return "", err
	}
	return writeOverlay(files)
}

// A toolchain is an installation of Go.
type toolchain struct {
	Root        string `json:"GOROOT"`
	Version     string `json:"GOVERSION"`
	ModuleCache string `json:"GOMODCACHE"`
}

// changedFiles returns the content of each file that the overlay replaces or adds, by its path.
func (t toolchain) changedFiles() (files map[string]string, err error) {
	if !strings.HasPrefix(t.Version, knownGo+".") {
		return nil, fmt.Errorf("unknown version %s: install %s, or fit internal/lab/tools/exact to it", t.Version, knownGo)
	}
	if strings.HasPrefix(t.Root, t.ModuleCache+string(filepath.Separator)) {
		return nil, fmt.Errorf("%s is in the module cache, where Go refuses overlays: install %s", t.Root, t.Version)
	}
	source, files := filepath.Join(t.Root, "src"), map[string]string{}
	for _, e := range edits {
		err = errors.Join(err, e.apply(source, files))
	}
	if err != nil {
		return nil, fmt.Errorf("fit internal/lab/tools/exact/edits.go to %s:\n%w", t.Version, err)
	}
	for path, text := range additions {
		files[filepath.Join(source, path)] = text
	}
	hookPath, err := filepath.Abs(hookFile)
	files[hookPath] = hook
	return files, err
}

// writeOverlay writes the patched files and a JSON index of them, and returns the index's path for `go build -overlay`.
func writeOverlay(files map[string]string) (string, error) {
	replace := map[string]string{}
	for path, text := range files {
		kept, err := keep([]byte(text))
		if err != nil {
			return "", err
		}
		replace[path] = kept
	}
	encoded, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	return keep(encoded)
}

// apply performs the search and replace on the Go files under the directory `source`. It puts the changed contents into
// the map `files`, by path, and writes nothing to disk.
func (e edit) apply(source string, files map[string]string) error {
	// Ignore the error: a malformed glob finds no file, so the check of the number of matches below fails.
	paths, _ := filepath.Glob(filepath.Join(source, e.files))
	old, found := regexp.MustCompile(e.old), 0
	for _, path := range paths {
		text, changed := files[path]
		if !changed {
			content, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			text = string(content)
		}
		n := len(old.FindAllString(text, -1))
		if n > 0 && !strings.HasSuffix(path, "_test.go") {
			files[path], found = old.ReplaceAllString(text, e.new), found+n
		}
	}
	if found != e.times {
		return fmt.Errorf("%s has %#q %d times, and not %d", e.files, e.old, found, e.times)
	}
	return nil
}

// keep writes content to a file in the user's cache directory, and returns the path. Several processes may do so at
// once.
func keep(content []byte) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	path := filepath.Join(cache, "reparto-test", "exact", fmt.Sprintf("%.12x", sha256.Sum256(content)))
	draft := fmt.Sprint(path, ".", os.Getpid())
	err = errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(draft, content, 0o600))
	if err != nil {
		return "", err
	}
	return path, os.Rename(draft, path)
}
