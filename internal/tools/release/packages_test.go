package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"reparto/internal/cli"
	"reparto/internal/test/testkit"
)

var commitTime = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func writeScript(t *testing.T, path, body string) {
	t.Helper()
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+body+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
}

// packagedNames lists the commands of the wheels and the npm packages.
var packagedNames = []string{"reparto", "reparto-balancer", "reparto-outbox", "reparto-worker"}

// smallTarget returns a target whose compiled commands are scripts. Each prints its platform, the name of its file,
// its process ID and its first argument, and exits with 3.
func smallTarget(t *testing.T, platform string) target {
	t.Helper()
	goos, goarch, _ := strings.Cut(platform, "/")
	small := target{goos: goos, goarch: goarch, dir: t.TempDir()}
	for _, command := range []string{mainCommand, workerCommand, demoCommand, launcherCommand} {
		const body = `echo "%s $(basename "$(readlink -f "$0")" .exe) $$ $1"; exit 3 # %s`
		writeScript(t, small.compiled(command), fmt.Sprintf(body, platform, command))
	}
	return small
}

// smallRelease returns a directory with the packages of v1.2.3 for the small targets of all platforms.
func smallRelease(t *testing.T) string {
	t.Helper()
	var targets []target
	for _, platform := range platforms {
		targets = append(targets, smallTarget(t, platform))
	}
	p := packager{out: t.TempDir(), version: "v1.2.3", date: commitTime}
	if err := p.write(targets); err != nil {
		t.Fatal(err)
	}
	return p.out
}

func run(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
}

// checkPrograms runs the installed programs of a platform. Each must be the very process that the caller has
// started, so that signals reach it.
func checkPrograms(t *testing.T, platform string, pathOf func(program string) string) {
	t.Helper()
	for _, program := range packagedNames {
		cmd := exec.CommandContext(t.Context(), pathOf(program), "two  words")
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != 3 {
			t.Fatalf("%s: %v, want exit code 3\n%s", cmd, err, out)
		}
		want := fmt.Sprintf("%s %s %d two  words\n", platform, program, cmd.Process.Pid)
		if string(out) != want {
			t.Errorf("%s printed %q, want %q", cmd, out, want)
		}
	}
}

func TestPackageVersion_AnyName_GivesAValidVersion(t *testing.T) {
	next := strings.TrimSuffix(strings.TrimPrefix(cli.Development, "v"), "-dev")
	for name, want := range map[string]string{
		"v1.20.0":                           "1.20.0",
		"1.2.3":                             "1.2.3",
		"v1.2.3-rc.1":                       "1.2.3.dev20260102030405",
		"v1.2.3-dev.0.20260102030405-0123a": "1.2.3.dev20260102030405",
		"nightly":                           next + ".dev20260102030405",
	} {
		p := packager{version: name, date: commitTime}
		if got := p.packageVersion(".dev"); got != want {
			t.Errorf("%s gives %s, want %s", name, got, want)
		}
	}
}

func TestPackages_WrittenTwice_HaveTheSameBytes(t *testing.T) {
	var sums [2]string
	for i := range sums {
		r := release{out: smallRelease(t)}
		if err := r.writeChecksums(); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(filepath.Join(r.out, "SHA256SUMS"))
		if err != nil {
			t.Fatal(err)
		}
		sums[i] = string(text)
	}
	if sums[0] != sums[1] || strings.Count(sums[0], "\n") != 2*len(platforms)+1 {
		t.Errorf("want equal lists of all packages, got\n%s\n%s", sums[0], sums[1])
	}
}

func TestPlatformScript_EachSystem_BecomesItsProgram(t *testing.T) {
	testkit.Unix(t, "sh")
	dir := filepath.Join(t.TempDir(), "my project")
	if err := os.Mkdir(dir, 0o750); err != nil {
		t.Fatal(err)
	}
	run(t, "tar", "-xzf", filepath.Join(smallRelease(t), "reparto-bin-all-1.2.3.tgz"), "-C", dir)
	for _, program := range packagedNames {
		run(t, "ln", "-s", "package/bin/"+program+".bin", filepath.Join(dir, program))
	}
	writeScript(t, filepath.Join(dir, "uname"), `[ "$1" = -s ] && echo "${UNAME% *}" || echo "${UNAME#* }"`)
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	for uname, platform := range map[string]string{
		"Linux x86_64":           "linux/amd64",
		"Linux aarch64":          "linux/arm64",
		"Darwin x86_64":          "darwin/amd64",
		"Darwin arm64":           "darwin/arm64",
		"MINGW64_NT-10.0 x86_64": "windows/amd64",
	} {
		t.Setenv("UNAME", uname)
		checkPrograms(t, platform, func(program string) string { return filepath.Join(dir, program) })
		checkPrograms(t, platform, func(program string) string { return filepath.Join(dir, "package/bin", program) })
	}
	t.Setenv("UNAME", "Linux riscv64")
	out, err := exec.CommandContext(t.Context(), filepath.Join(dir, "reparto")).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "has no reparto for linux-riscv64") {
		t.Errorf("on an unknown platform: %q, %v", out, err)
	}
}

func TestWheels_EachPlatform_PipChoosesItsPrograms(t *testing.T) {
	testkit.Unix(t, "sh")
	testkit.BeforeRelease(t)
	const python = "/usr/bin/python3"
	if err := exec.CommandContext(t.Context(), python, "-c", "import pip, wheel").Run(); err != nil {
		testkit.Missing(t, "pip", err)
	}
	dist := smallRelease(t)
	for tag, platform := range map[string]string{
		"manylinux_2_17_x86_64": "linux/amd64",
		"musllinux_1_1_aarch64": "linux/arm64",
		"macosx_13_0_x86_64":    "darwin/amd64",
		"macosx_15_0_arm64":     "darwin/arm64",
		"win_amd64":             "windows/amd64",
		"win_arm64":             "windows/arm64",
	} {
		dir := t.TempDir()
		run(t, python, "-m", "pip", "install", "--no-index", "--find-links", dist,
			"--platform", tag, "--only-binary=:all:", "--target", dir, "reparto-bin")
		goos, _, _ := strings.Cut(platform, "/")
		checkPrograms(t, platform, func(name string) string { return filepath.Join(dir, "bin", executable(name, goos)) })
	}
	// Unlike pip, this checks the digests in RECORD.
	wheel := filepath.Join(dist, "reparto_bin-1.2.3-py3-none-win_amd64.whl")
	run(t, python, "-m", "wheel", "unpack", "--dest", t.TempDir(), wheel)
}

func TestNPMPackages_EachPlatform_InstallOfflineWithoutScripts(t *testing.T) {
	testkit.Unix(t, "sh")
	testkit.BeforeRelease(t)
	testkit.Program(t, "npm")
	dist := smallRelease(t)
	for name, platform := range map[string]string{
		"linux-x64":    "linux/amd64",
		"darwin-arm64": "darwin/arm64",
		"win32-x64":    "windows/amd64",
	} {
		dir := t.TempDir()
		system, cpu, _ := strings.Cut(name, "-")
		// npm applies --os and --cpu only to optional dependencies.
		run(t, "npm", "install", "--prefix", dir, "--offline", "--no-audit", "--ignore-scripts", "--save-optional",
			"--os", system, "--cpu", cpu, filepath.Join(dist, "reparto-bin-"+name+"-1.2.3.tgz"))
		checkPrograms(t, platform, func(program string) string { return filepath.Join(dir, "node_modules/.bin", program) })
	}
}
