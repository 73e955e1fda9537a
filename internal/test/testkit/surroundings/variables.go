package surroundings

import (
	"errors"
	"os"
	"runtime"
	"slices"
	"strings"
)

// inherited are the variables that tests get from the user. In all lists of this package, a name that ends with * is
// a prefix, and case does not count.
var inherited = []string{
	"REPARTO_TEST_*", "REPARTO_PLANTED",

	// The system.
	"PATH", "PWD", "USER", "LOGNAME", "LD_LIBRARY_PATH", "DYLD_*", "NIX_*", "SSL_CERT_FILE", "SSL_CERT_DIR",
	"QEMU_*", "WINE*",

	// Windows.
	"APPDATA", "COMPUTERNAME", "COMSPEC", "LOCALAPPDATA", "OS", "PATHEXT", "PROCESSOR_*", "PROGRAMDATA",
	"PROGRAMFILES*", "SYSTEMDRIVE", "SYSTEMROOT", "TEMP", "TMP", "USERNAME", "WINDIR",

	// What a test builds must share Go's cache with the test itself.
	"GO386", "GOAMD64", "GOARCH", "GOARM*", "GOAUTH", "GOCACHEPROG", "GOEXPERIMENT", "GOFIPS140", "GOFLAGS",
	"GOINSECURE", "GONOPROXY", "GONOSUMDB", "GOOS", "GOPRIVATE", "GOPROXY", "GOROOT", "GOSUMDB", "GOTOOLCHAIN", "GOWORK",
	"CGO_*", "AR", "CC", "CXX", "PKG_CONFIG*", "DEVELOPER_DIR", "SDKROOT",
	"GOCACHE", "GOENV", "GOMODCACHE", "GOPATH", "NETRC", "XDG_CACHE_HOME",

	// People set these for one run of the tests.
	"GOCOVERDIR", "GODEBUG", "GOMAXPROCS", "GORACE", "GOTRACEBACK",

	// The programs on the PATH may be the stubs of a version manager.
	"ASDF_*", "CONDA_PREFIX", "MISE_*", "NODENV_*", "PYENV_*", "PYTHONUSERBASE", "VIRTUAL_ENV", "VOLTA_HOME",
}

// readAtStart are the variables that Go's runtime and libraries have read before this package can remove them.
var readAtStart = []string{"GOGC", "GOMEMLIMIT", "GOLANG_*", "GRPC_*"}

// knownValues returns the variables that all tests get.
func knownValues() map[string]string {
	locale := "C.UTF-8"
	if runtime.GOOS == "darwin" { // which lacks that locale before macOS 15
		locale = "en_US.UTF-8"
	}
	return map[string]string{
		readyVariable: "1",
		"LANG":        locale,
		"TERM":        "xterm",
		"TZ":          "UTC",
		// Without credentials, the SDK of AWS would ask the machine's metadata service for real ones.
		"AWS_EC2_METADATA_DISABLED": "true",
		// The checkout may belong to another user, as in a container. Git's exception for that is in the home directory.
		"GIT_CONFIG_COUNT": "1", "GIT_CONFIG_KEY_0": "safe.directory", "GIT_CONFIG_VALUE_0": "*",
	}
}

// replaceVariables removes the variables that are not inherited, and sets the known ones.
func replaceVariables(known map[string]string) error {
	var problems []error
	for _, variable := range os.Environ() {
		name := nameOf(variable)
		if name != "" && !matches(name, inherited) && !userKeeps(name) {
			problems = append(problems, os.Unsetenv(name))
		}
	}
	for name, value := range known {
		if !userKeeps(name) {
			problems = append(problems, os.Setenv(name, value))
		}
	}
	return errors.Join(problems...)
}

func userKeeps(name string) bool {
	return matches(name, strings.Split(os.Getenv("REPARTO_TEST_KEEP"), ","))
}

// nameOf returns the name in NAME=VALUE. It is empty for entries such as "=C:=C:\work", which Windows keeps for drives.
func nameOf(variable string) string {
	name, _, _ := strings.Cut(variable, "=")
	return name
}

func matches(name string, patterns []string) bool {
	name = strings.ToUpper(name)
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		text, isPrefix := strings.CutSuffix(strings.ToUpper(pattern), "*")
		return name == text || isPrefix && strings.HasPrefix(name, text)
	})
}
