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
		name, err := r.platform(ctx, t)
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

// compile builds all programs and the launcher into the target's directory.
func (r *release) compile(ctx context.Context, t target) error {
	reproducible := []string{"CGO_ENABLED=0", "GOFLAGS=", "GOAMD64=", "GOARM64="}
	return r.compileCommands(ctx, t, slices.Concat(programs, []string{launcherCommand}),
		buildSettings{env: reproducible, flags: []string{"-trimpath"}})
}

// buildSettings are added to the user's settings for go build.
type buildSettings struct {
	env   []string
	flags []string
}

// compileCommands builds some commands into the target's directory, under their installed names.
func (r *release) compileCommands(ctx context.Context, t target, commands []string, with buildSettings) error {
	flags := "-s -w -buildid= -X reparto/internal/cli.version=" + r.version + " -X reparto/internal/cli.commit=" + r.commit
	args := []string{"build", "-buildvcs=false", "-ldflags", flags, "-o", t.dir + string(filepath.Separator)}
	args = slices.Concat(args, with.flags, commands)
	_, err := output(ctx, append([]string{"GOOS=" + t.goos, "GOARCH=" + t.goarch}, with.env...), "go", args...)
	if err != nil {
		return err
	}
	for _, p := range commands {
		if err := os.Rename(filepath.Join(t.dir, executable(filepath.Base(p), t.goos)), t.compiled(p)); err != nil {
			return err
		}
	}
	return nil
}

// describe runs each program and each server to write its manual pages and completions.
func (r *release) describe(ctx context.Context, dir string) error {
	here := target{goos: runtime.GOOS, goarch: runtime.GOARCH, dir: dir}
	if err := r.compile(ctx, here); err != nil {
		return err
	}
	for _, command := range programs {
		if err := r.describeOne(ctx, installedName(command), here.compiled(command)); err != nil {
			return err
		}
	}
	for _, server := range servers {
		if err := r.describeOne(ctx, installedName(server), here.compiled(mainCommand), server); err != nil {
			return err
		}
	}
	return nil
}

// describeOne writes the manual pages and completions of one name, which the command line `start` runs.
func (r *release) describeOne(ctx context.Context, name string, start ...string) error {
	ask := func(args ...string) (string, error) {
		env := []string{"SOURCE_DATE_EPOCH=" + fmt.Sprint(r.date.Unix())}
		return output(ctx, env, start[0], slices.Concat(start[1:], args)...)
	}
	man := filepath.Join(r.extras, "man")
	if err := os.MkdirAll(man, 0o755); err != nil {
		return err
	}
	if _, err := ask("man", man); err != nil {
		return err
	}
	files := map[string]string{"bash": name, "zsh": "_" + name, "fish": name + ".fish", "powershell": name + ".ps1"}
	for shell, file := range files {
		script, err := ask("completion", shell)
		if err != nil {
			return err
		}
		dir := filepath.Join(r.extras, "completions", shell)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, file), []byte(script), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// platform builds the archive for one platform and returns its file name.
func (r *release) platform(ctx context.Context, t target) (string, error) {
	if err := r.compile(ctx, t); err != nil {
		return "", err
	}
	name := strings.Join([]string{"reparto", r.version, t.goos, t.goarch}, "_")
	a := archive{top: name, date: r.date.UTC()}
	if err := t.addAllPrograms(&a); err != nil {
		return "", err
	}
	for _, p := range programs {
		bill, err := output(ctx, nil, r.biller,
			"bin", "-json", "-noserial", "-notimestamp", "-version", r.version, t.compiled(p))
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
	if t.goos == "windows" {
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
