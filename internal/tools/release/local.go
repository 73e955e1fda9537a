package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// packagePatterns has the globs that match the files written by `-local pip` and by `-local npm`.
var packagePatterns = map[string]string{"pip": "reparto*.whl", "npm": "reparto-*.tgz"}

// buildLocal builds packages for one package manager, pip or npm. They contain the SDK, and Reparto's binaries for this
// machine's platform. A build for pip needs no Node, and a build for npm needs no Python. If a build fails, buildLocal
// writes nothing.
func (r *release) buildLocal(ctx context.Context, manager string) error {
	if err := r.checkLocal(manager); err != nil {
		return err
	}
	if err := r.identify(ctx); err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "reparto-release-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(work) }() // a leftover in the temporary directory does no harm

	packages := packager{out: filepath.Join(work, "packages"), version: r.version, date: r.date.UTC()}
	if err := r.packSDKs(ctx, work, packages.out, []string{manager}); err != nil {
		return err
	}
	here, err := r.compileLocal(ctx, filepath.Join(work, "programs"))
	if err != nil {
		return err
	}
	if manager == "pip" {
		err = packages.writeWheel(here)
	} else {
		err = errors.Join(packages.writeNPM(here), packages.writeNPMForAll([]target{here}))
	}
	if err != nil {
		return err
	}
	return os.CopyFS(r.out, os.DirFS(packages.out))
}

// compileLocal builds the packaged programs for this machine into dir. Unlike a release, it keeps the user's settings
// for Go, among them cgo and -trimpath. Go compiles hundreds of packages again if one of those changes, so only then
// does it reuse what `go run` has compiled for the demo and for this tool.
func (r *release) compileLocal(ctx context.Context, dir string) (target, error) {
	const format = `{{context.CgoEnabled}} {{join context.BuildTags " "}}`
	printed, err := output(ctx, nil, "go", "list", "-f", format, "unsafe")
	if err != nil {
		return target{}, err
	}
	cgo, tags, _ := strings.Cut(printed, " ")
	here := target{goos: runtime.GOOS, goarch: runtime.GOARCH, dir: dir, cgo: cgo == "true"}
	commands := []string{mainCommand, workerCommand, launcherCommand}
	// Without this tag, cgo makes Pebble compile a zstd in C, which the store never uses. -tags replaces the user's tags.
	allTags := strings.Join(append(strings.Fields(tags), "pebblegozstd"), ",")
	return here, r.compileCommands(ctx, here, commands, buildSettings{flags: []string{"-tags", allTags}})
}

// checkLocal validates the flag -local. It refuses an output directory that already has packages for this package
// manager, since the wildcards in the manual's install commands would then match two versions.
func (r *release) checkLocal(manager string) error {
	pattern, known := packagePatterns[manager]
	if !known {
		return fmt.Errorf("-local %q: want pip or npm", manager)
	}
	platform := runtime.GOOS + "/" + runtime.GOARCH
	if !slices.Contains(platforms, platform) {
		return fmt.Errorf("there are no packages for %s: build the programs with make install", platform)
	}
	earlier, err := fs.Glob(os.DirFS(r.out), pattern)
	if len(earlier) > 0 {
		return fmt.Errorf("%s already has packages for %s: use them, or remove %s to build new ones",
			r.out, manager, filepath.Join(r.out, pattern))
	}
	return err
}
