package surroundings

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
)

// toolFiles are the parts of the user's home that tests share, since go, Node or Python may not work without them:
// the credentials for a module proxy, the files of version managers, and the packages of "pip install --user".
var toolFiles = []string{
	".netrc", ".asdf", ".tool-versions", ".config/mise", ".local/share/mise", ".local/lib", "Library/Python",
}

// chooseHome adds another home directory to the known variables. Go's caches and settings stay where they are.
func chooseHome(known map[string]string) error {
	if err := locateGo(known); err != nil {
		return err
	}
	home, err := homeInCache(known)
	if err != nil { // the user has no home, or may not write there
		home, err = os.MkdirTemp("", "reparto-home-")
	}
	if err != nil {
		return err
	}
	linkToolFiles(home)
	known["HOME"] = home
	if runtime.GOOS == "windows" {
		known["USERPROFILE"] = home
	}
	return nil
}

// homeInCache returns a directory that all runs share, because no code of this package runs when the tests end.
func homeInCache(known map[string]string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	known["XDG_CACHE_HOME"] = cache
	home := filepath.Join(cache, "reparto-test", "home")
	return home, os.MkdirAll(home, 0o700)
}

// locateGo adds the paths that the command go would otherwise derive from the home directory.
func locateGo(known map[string]string) error {
	ask := exec.CommandContext(context.Background(), "go", "env", "-json", "GOCACHE", "GOENV", "GOMODCACHE", "GOPATH")
	answer, err := ask.Output()
	if err != nil {
		return nil //nolint:nilerr // a test binary also runs where Go is not installed
	}
	if err := json.Unmarshal(answer, &known); err != nil {
		return fmt.Errorf("go env: %w", err)
	}
	return nil
}

func linkToolFiles(home string) {
	usersHome, err := os.UserHomeDir()
	if err != nil {
		return
	}
	for _, name := range toolFiles {
		target, link := filepath.Join(usersHome, name), filepath.Join(home, name)
		if _, err := os.Stat(target); err == nil && os.MkdirAll(filepath.Dir(link), 0o700) == nil {
			_ = os.Symlink(target, link) // an earlier run may have made it
		}
	}
}

// plainPath matches an absolute path that needs no quotes in a script, a URL or a server's configuration, and that
// leaves room for the name of a Unix socket.
var plainPath = regexp.MustCompile(`^/[A-Za-z0-9/._-]{0,50}$`)

// chooseTemporaryDirectory adds the user's temporary directory to the known variables if it suits all tests, or if
// there is no other. Otherwise the tests use /tmp.
func chooseTemporaryDirectory(known map[string]string) {
	dir := os.Getenv("TMPDIR")
	if dir == "" {
		return
	}
	suits := plainPath.MatchString(dir) && serversCanEnter(dir) && isWritable(dir)
	if suits || !isWritable("/tmp") {
		known["TMPDIR"] = dir
	}
}

// serversCanEnter reports whether the servers of tests can reach a directory. Under root, they run as other users.
func serversCanEnter(dir string) bool {
	if os.Getuid() != 0 {
		return true
	}
	for dir = filepath.Clean(dir); dir != "/"; dir = filepath.Dir(dir) {
		info, err := os.Stat(dir)
		if err != nil || info.Mode()&0o001 == 0 {
			return false
		}
	}
	return true
}

func isWritable(dir string) bool {
	probe, err := os.MkdirTemp(dir, "reparto-")
	return err == nil && os.Remove(probe) == nil
}
