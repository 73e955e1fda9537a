package main

import (
	"archive/zip"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

// checkOneCopy fails unless the files below dir have the program exactly once. Links to it do not count.
func checkOneCopy(t *testing.T, dir, program string) {
	t.Helper()
	original, err := os.Stat(program)
	if err != nil {
		t.Fatal(err)
	}
	var copies []fs.FileInfo
	err = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err != nil || info.Size() != original.Size() {
			return err
		}
		if !slices.ContainsFunc(copies, func(seen fs.FileInfo) bool { return os.SameFile(seen, info) }) {
			copies = append(copies, info)
		}
		return nil
	})
	if err != nil || len(copies) != 1 {
		t.Errorf("%s has %d copies of reparto: %v", dir, len(copies), err)
	}
}

// checkHelp fails unless the file prints the help of the program with this name. The command line has its name in the
// help even if it was started under that of a server, so a flag must tell them apart.
func checkHelp(t *testing.T, path, name string) {
	t.Helper()
	own := map[string]string{
		"reparto": "Commands to run servers", "reparto-adapter": "--legacy-workers", "reparto-amqp": "--prefetch",
		"reparto-balancer": "--store", "reparto-outbox": "--poll", "reparto-worker": "--exec",
	}
	help, err := exec.CommandContext(t.Context(), path, "--help").CombinedOutput()
	if err != nil || !strings.Contains(string(help), "Usage:\n  "+name+" ") || !strings.Contains(string(help), own[name]) {
		t.Errorf("%s --help: %v, want that of %s, got\n%s", path, err, name, help)
	}
}

// unpack returns a new directory with the files of a tar or ZIP file. Its path has a space.
func unpack(t *testing.T, pattern string) string {
	t.Helper()
	found, err := filepath.Glob(pattern)
	if err != nil || len(found) != 1 {
		t.Fatalf("%s: %q, %v", pattern, found, err)
	}
	dir := filepath.Join(t.TempDir(), "my project")
	if strings.HasSuffix(pattern, "gz") {
		run(t, "mkdir", dir)
		run(t, "tar", "-xzf", found[0], "-C", dir)
		return dir
	}
	files, err := zip.OpenReader(found[0])
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestPackages_RealPrograms_HoldRepartoOnceUnderAllNames(t *testing.T) {
	testkit.Unix(t, "sh and tar")
	testkit.Long(t)
	t.Chdir("../../..")
	here, err := new(release).compileLocal(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	writeScript(t, here.compiled(demoCommand), "")
	p := packager{out: t.TempDir(), version: "v1.2.3", date: commitTime}
	if err := p.write([]target{here}); err != nil {
		t.Fatal(err)
	}
	a := archive{top: "top", date: commitTime}
	if err := here.addAllPrograms(&a); err != nil {
		t.Fatal(err)
	}
	if err := a.tar(filepath.Join(p.out, "archive.tar.gz")); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		pattern, bin string
		names        []string
	}{
		{"archive.tar.gz", "top", installedNames},
		{"*.whl", "reparto_bin-1.2.3.data/scripts", packagedNames},
		{"*-" + here.nodePlatform() + "-*.tgz", "package/" + here.nodePlatform(), packagedNames},
		{"*-all-*.tgz", "package/bin", packagedNames},
	} {
		dir := unpack(t, filepath.Join(p.out, c.pattern))
		checkOneCopy(t, dir, here.compiled(mainCommand))
		for _, name := range c.names {
			link := filepath.Join(t.TempDir(), name) // as npm, pipx and uv make
			run(t, "ln", "-s", filepath.Join(dir, c.bin, name), link)
			checkHelp(t, link, name)
		}
	}

	dir := unpack(t, filepath.Join(p.out, "archive.tar.gz"))
	moved := filepath.Join(t.TempDir(), "reparto-balancer")
	run(t, "mv", filepath.Join(dir, "top/reparto-balancer"), moved)
	run(t, "rm", "-r", dir)
	checkHelp(t, moved, "reparto-balancer")
}

func TestArchive_Windows_HasALauncherForEachServer(t *testing.T) {
	a := archive{date: commitTime}
	if err := smallTarget(t, "windows/amd64").addAllPrograms(&a); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "archive.zip")
	if err := a.zip(path); err != nil {
		t.Fatal(err)
	}
	dir := unpack(t, path)
	for name, command := range map[string]string{
		"reparto": mainCommand, "reparto-worker": workerCommand, "reparto-demo": demoCommand,
		"reparto-adapter": launcherCommand, "reparto-amqp": launcherCommand,
		"reparto-balancer": launcherCommand, "reparto-outbox": launcherCommand,
	} {
		data, err := os.ReadFile(filepath.Join(dir, name+".exe"))
		if err != nil || !strings.HasSuffix(string(data), "# "+command+"\n") {
			t.Errorf("%s.exe is %q, %v, want %s", name, data, err, command)
		}
	}
}
