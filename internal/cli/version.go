package cli

import (
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
)

// version and commit are set when a release is built:
//
//	go build -ldflags '-X reparto/internal/cli.version=v1.2.3 -X reparto/internal/cli.commit=…' ./cmd/...
var version, commit string

// Development is the version of a build that is on its way to the next release.
const Development = "v0.14.0-dev"

// Version returns the program's version for people: the version of the release or
// build, the commit, and the Go version.
func Version() string {
	about := []string{runtime.Version(), runtime.GOOS + "/" + runtime.GOARCH}
	if c := Commit(); c != "" {
		hash, dirty, is := strings.Cut(c, "-")
		if hash = hash[:min(len(hash), 12)]; is {
			hash += "-" + dirty
		}
		about = append([]string{"commit " + hash}, about...)
	}
	return ShortVersion() + " (" + strings.Join(about, ", ") + ")"
}

// ShortVersion returns only the version of the release, or Development.
func ShortVersion() string {
	if version != "" {
		return version
	}
	if b, ok := debug.ReadBuildInfo(); ok {
		return versionOfModule(b.Main.Version)
	}
	return Development
}

// pseudoVersion matches the time and the commit in a version that Go has made for a commit without a tag.
var pseudoVersion = regexp.MustCompile(`\d{14}-[0-9a-f]{12}(\+dirty)?$`)

// versionOfModule returns the version of a build whose main module has the given one.
func versionOfModule(v string) string {
	if v == "" || v == "(devel)" {
		return Development
	}
	if at := pseudoVersion.FindString(v); at != "" {
		return Development + ".0." + at
	}
	return v
}

// Commit returns the commit that the program was built from, or "" if it is not known.
// It ends with "-dirty" if the source had uncommitted changes.
func Commit() string {
	if commit != "" {
		return commit
	}
	b, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	found, dirty := "", ""
	for _, s := range b.Settings {
		switch {
		case s.Key == "vcs.revision":
			found = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			dirty = "-dirty"
		}
	}
	if found == "" {
		return ""
	}
	return found + dirty
}
