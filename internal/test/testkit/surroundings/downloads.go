package surroundings

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

var proxyVariables = []string{"ALL_PROXY", "HTTP_PROXY", "HTTPS_PROXY"}

// downloadVariables are the variables with which package managers reach their registries.
var downloadVariables = slices.Concat(proxyVariables, []string{
	"NO_PROXY", "HOME", "USERPROFILE", "XDG_CONFIG_HOME", "SSH_AUTH_SOCK", "GIT_SSL_*",
	"CURL_CA_BUNDLE", "NODE_EXTRA_CA_CERTS", "REQUESTS_CA_BUNDLE", "CONDA*", "MAMBA*", "NPM_*", "PIP_*",
})

// forDownloads has the user's values of downloadVariables. It does not change after the start.
var forDownloads []string

// ForDownloads returns the user's proxy, home directory and settings of registries, in the form of os.Environ. Append
// them to the environment of npm, pip or micromamba. The command go needs them only for modules that go.mod lacks.
func ForDownloads() []string { return slices.Clone(forDownloads) }

// downloadModules fetches the requirements of the enclosing modules while the user's proxy is still set. Tests build
// programs that need more modules than "go test" has fetched for the tests themselves.
func downloadModules() {
	dir, err := os.Getwd()
	if err != nil || len(variablesMatching(proxyVariables)) == 0 {
		return
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			// Most tests need no further module, and a build that lacks one reports it.
			_ = exec.CommandContext(context.Background(), "go", "-C", dir, "mod", "download").Run()
		}
	}
}
