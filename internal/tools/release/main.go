// Release builds the archives of a release, one for each platform. Each holds the
// programs, their manual pages and completions, the documents, deploy/ and lists of the
// programs' components (SBOM). Beside them go the packages of the SDKs for Python and
// TypeScript, and the main programs as wheels and npm packages. The same commit gives the
// same bytes on any machine with the same version of Go.
//
//	go run ./internal/tools/release -version v1.2.3 -out dist
//
// With -local pip or -local npm, it builds only those packages, for this machine.
package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"reparto/internal/cli"
)

// programs lists the commands in cmd/ that are installed.
var programs = []string{"adapter", "amqp", "balancer", "client", "demo", "outbox", "worker"}

// installedName returns the name that a command has in an archive, and after make install.
func installedName(command string) string {
	if command == "client" {
		return "reparto"
	}
	return "reparto-" + command
}

// executable returns the name of a program's file on a system.
func executable(name, goos string) string {
	if goos == "windows" {
		return name + ".exe"
	}
	return name
}

// platforms lists the platforms that have an archive.
var platforms = []string{"linux/amd64", "linux/arm64", "darwin/amd64", "darwin/arm64", "windows/amd64", "windows/arm64"}

// documents lists the files and directories that go into each archive.
var documents = []string{"README.md", "CHANGELOG.md", "SECURITY.md", "docs", "deploy", "proto"}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	r := release{}
	flag.StringVar(&r.version, "version", "", "what --version says; the commit's by default")
	flag.StringVar(&r.out, "out", "dist", "directory for the archives; it must be empty or not be there")
	only := flag.String("platforms", strings.Join(platforms, ","), "which of them to build")
	flag.BoolVar(&r.sdks, "sdks", true, "also build the SDKs' wheel and the npm tarball; needs Python with pip, and npm")
	local := flag.String("local", "", "build only the packages for `pip or npm`, for this machine")
	flag.Parse()
	r.platforms = strings.Split(*only, ",")
	var err error
	switch {
	case *local == "":
		err = r.build(ctx)
	case !r.sdks || !slices.Equal(r.platforms, platforms):
		err = errors.New("-local builds an SDK and this machine's programs: leave out -platforms and -sdks")
	default:
		err = r.buildLocal(ctx, *local)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

type release struct {
	version   string
	out       string
	platforms []string
	sdks      bool
	commit    string
	date      time.Time // of the commit
	extras    string    // a directory with manual pages and completions
	biller    string    // the program that writes the SBOMs
}

func (r *release) build(ctx context.Context) error {
	for _, p := range r.platforms {
		if !slices.Contains(platforms, p) {
			return fmt.Errorf("platform %q: want some of %s", p, strings.Join(platforms, ", "))
		}
	}
	if entries, err := os.ReadDir(r.out); err == nil && len(entries) > 0 {
		return fmt.Errorf("%s is not empty: take another -out, or empty it", r.out)
	}
	if err := errors.Join(r.identify(ctx), os.MkdirAll(r.out, 0o755)); err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "reparto-release-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(work) }() // a leftover in the temporary directory does no harm
	if r.sdks {
		if err := r.packSDKs(ctx, work, r.out, []string{"pip", "npm"}); err != nil {
			return fmt.Errorf("%w; to build only the programs, pass -sdks=false, or SDKS=false to make", err)
		}
	}
	r.extras = filepath.Join(work, "extras")
	if err := r.describe(ctx, filepath.Join(work, "here")); err != nil {
		return err
	}
	r.biller = filepath.Join(work, "cyclonedx-gomod")
	const tool = "github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod"
	if _, err := output(ctx, nil, "go", "build", "-modfile=internal/tools/pinned/go.mod", "-o", r.biller, tool); err != nil {
		return err
	}
	var targets []target
	for _, platform := range r.platforms {
		goos, goarch, _ := strings.Cut(platform, "/")
		t := target{goos: goos, goarch: goarch, dir: filepath.Join(work, goos+"-"+goarch)}
		name, err := r.platform(ctx, platform, t.dir)
		if err != nil {
			return fmt.Errorf("%s: %w", platform, err)
		}
		fmt.Println(name)
		targets = append(targets, t)
	}
	packages := packager{out: r.out, version: r.version, date: r.date.UTC()}
	if err := packages.write(targets); err != nil {
		return err
	}
	return r.writeChecksums()
}

// writeChecksums lists all files of the release in SHA256SUMS.
func (r *release) writeChecksums() error {
	files, err := os.ReadDir(r.out)
	if err != nil {
		return err
	}
	var sums bytes.Buffer
	for _, f := range files {
		raw, err := os.ReadFile(filepath.Join(r.out, f.Name()))
		if err != nil {
			return err
		}
		fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256(raw), f.Name())
	}
	return os.WriteFile(filepath.Join(r.out, "SHA256SUMS"), sums.Bytes(), 0o644)
}

// identify sets the commit, its date and the version.
func (r *release) identify(ctx context.Context) error {
	log, err := output(ctx, nil, "git", "log", "-1", "--format=%H %cI")
	if err != nil {
		return err
	}
	commit, date, _ := strings.Cut(strings.TrimSpace(log), " ")
	if r.date, err = time.Parse(time.RFC3339, date); err != nil {
		return err
	}
	r.commit = commit
	if r.version == "" {
		r.version = cli.Development + ".0." + r.date.UTC().Format("20060102150405") + "-" + commit[:12] // Go's pseudo-version of the commit
	}
	return nil
}

// compile builds all programs for a platform into a directory, under their installed names.
func (r *release) compile(ctx context.Context, goos, goarch, dir string) error {
	reproducible := []string{"CGO_ENABLED=0", "GOFLAGS=", "GOAMD64=", "GOARM64="}
	return r.compileCommands(ctx, target{goos: goos, goarch: goarch, dir: dir}, programs,
		buildSettings{env: reproducible, flags: []string{"-trimpath"}})
}

// buildSettings are added to the user's settings for go build.
type buildSettings struct {
	env   []string
	flags []string
}

// compileCommands builds some commands of cmd/ into the target's directory, under their installed names.
func (r *release) compileCommands(ctx context.Context, t target, commands []string, with buildSettings) error {
	flags := "-s -w -buildid= -X reparto/internal/cli.version=" + r.version + " -X reparto/internal/cli.commit=" + r.commit
	args := []string{"build", "-buildvcs=false", "-ldflags", flags, "-o", t.dir + string(filepath.Separator)}
	args = append(args, with.flags...)
	for _, p := range commands {
		args = append(args, "./cmd/"+p)
	}
	_, err := output(ctx, append([]string{"GOOS=" + t.goos, "GOARCH=" + t.goarch}, with.env...), "go", args...)
	if err != nil {
		return err
	}
	for _, p := range commands {
		if err := os.Rename(filepath.Join(t.dir, executable(p, t.goos)), filepath.Join(t.dir, executable(installedName(p), t.goos))); err != nil {
			return err
		}
	}
	return nil
}

// describe runs each program to write its manual pages and completions.
func (r *release) describe(ctx context.Context, here string) error {
	if err := r.compile(ctx, runtime.GOOS, runtime.GOARCH, here); err != nil {
		return err
	}
	man, completions := filepath.Join(r.extras, "man"), filepath.Join(r.extras, "completions")
	if err := errors.Join(os.MkdirAll(man, 0o755), os.MkdirAll(completions, 0o755)); err != nil {
		return err
	}
	for _, command := range programs {
		p := installedName(command)
		program := filepath.Join(here, executable(p, runtime.GOOS))
		if _, err := output(ctx, []string{"SOURCE_DATE_EPOCH=" + fmt.Sprint(r.date.Unix())}, program, "man", man); err != nil {
			return err
		}
		for shell, file := range map[string]string{"bash": p, "zsh": "_" + p, "fish": p + ".fish", "powershell": p + ".ps1"} {
			script, err := output(ctx, nil, program, "completion", shell)
			if err != nil {
				return err
			}
			dir := filepath.Join(completions, shell)
			if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, file), []byte(script), 0o644)); err != nil {
				return err
			}
		}
	}
	return nil
}

// platform builds the archive for one platform and returns its file name.
func (r *release) platform(ctx context.Context, platform, dir string) (string, error) {
	goos, goarch, _ := strings.Cut(platform, "/")
	if err := r.compile(ctx, goos, goarch, dir); err != nil {
		return "", err
	}
	name := strings.Join([]string{"reparto", r.version, goos, goarch}, "_")
	a := archive{top: name, date: r.date.UTC()}
	for _, p := range programs {
		file := executable(installedName(p), goos)
		if err := a.add(filepath.Join(dir, file), file, 0o755); err != nil {
			return "", err
		}
		bill, err := output(ctx, nil, r.biller, "bin", "-json", "-noserial", "-notimestamp", "-version", r.version, filepath.Join(dir, file))
		if err != nil {
			return "", err
		}
		a.addBytes([]byte(bill), "sbom/"+installedName(p)+".cdx.json", 0o644)
	}
	if err := a.addTree(r.extras, ""); err != nil {
		return "", err
	}
	for _, d := range documents {
		if err := a.addTree(d, d); err != nil {
			return "", err
		}
	}
	if goos == "windows" {
		name += ".zip"
		return name, a.zip(filepath.Join(r.out, name))
	}
	name += ".tar.gz"
	return name, a.tar(filepath.Join(r.out, name))
}

// addTree adds a file, or all files below a directory.
func (a *archive) addTree(from, to string) error {
	return filepath.WalkDir(from, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		below, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		return a.add(path, filepath.ToSlash(filepath.Join(to, below)), 0o644)
	})
}

// output runs a program and returns its standard output.
func output(ctx context.Context, env []string, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), env...)
	return outputOf(cmd)
}

func outputOf(cmd *exec.Cmd) (string, error) {
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		_, _ = io.Copy(os.Stderr, io.MultiReader(&out, &errs)) // best effort: the exit code reports the failure
		return "", fmt.Errorf("%s: %w", strings.Join(cmd.Args, " "), err)
	}
	return out.String(), nil
}
