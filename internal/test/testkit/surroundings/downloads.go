package surroundings

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// downloadModules fetches the requirements of the enclosing modules while the user's proxy is still set. Tests build
// programs that need more modules than "go test" has fetched for the tests themselves.
func downloadModules() {
	dir, err := os.Getwd()
	hasProxy := slices.ContainsFunc(os.Environ(), func(variable string) bool {
		return matches(nameOf(variable), []string{"ALL_PROXY", "HTTP_PROXY", "HTTPS_PROXY"})
	})
	if err != nil || !hasProxy || os.Getenv("GOPROXY") == "off" {
		return
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			download := exec.CommandContext(context.Background(), "go", "-C", dir, "mod", "download")
			download.Env = append(os.Environ(), "GOWORK=off") // a workspace would also fetch all that nothing imports
			_ = download.Run()                                // most tests need no further module, and a build reports one
		}
	}
}
