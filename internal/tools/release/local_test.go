package main

import (
	"debug/buildinfo"
	"os"
	"path"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"reparto/internal/test/testkit"
)

func TestCheckLocal_DirectoryWithWheels_AcceptsOnlyNPM(t *testing.T) {
	r := release{out: directoryWith(t, fstest.MapFS{"reparto-1.2.3-py3-none-any.whl": {}})}
	if err := r.checkLocal("npm"); err != nil {
		t.Error(err)
	}
	for manager, want := range map[string]string{"pip": "already has packages for pip", "gem": "want pip or npm"} {
		if err := r.checkLocal(manager); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", manager, err, want)
		}
	}
}

// Go reuses a compiled package only under the same settings, so the programs must have those of a plain go build.
func TestCompileLocal_SettingsOfTheUser_AreKept(t *testing.T) {
	testkit.Long(t)
	testkit.Program(t, "go")
	module := fstest.MapFS{"go.mod": {Data: []byte("module reparto\n\ngo 1.26\n")}}
	for _, command := range []string{mainCommand, workerCommand, launcherCommand} {
		module[path.Join(command, "main.go")] = &fstest.MapFile{Data: []byte("package main\n\nfunc main() {}\n")}
	}
	t.Chdir(directoryWith(t, module))
	t.Setenv("GOFLAGS", "-trimpath -tags=mine")
	for _, cgo := range []string{"0", "1"} {
		t.Setenv("CGO_ENABLED", cgo)
		here, err := new(release).compileLocal(t.Context(), t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		if here.cgo != (cgo == "1") {
			t.Errorf("with CGO_ENABLED=%s, the target is %+v", cgo, here)
		}
		for _, program := range []string{"reparto", "reparto-launcher", "reparto-worker"} {
			info, err := buildinfo.ReadFile(filepath.Join(here.dir, executable(program, here.goos)))
			if err != nil {
				t.Fatal(err)
			}
			for key, value := range map[string]string{"CGO_ENABLED": cgo, "-trimpath": "true", "-tags": "mine,pebblegozstd"} {
				if !slices.Contains(info.Settings, debug.BuildSetting{Key: key, Value: value}) {
					t.Errorf("%s was built with %v, want %s=%s", program, info.Settings, key, value)
				}
			}
		}
	}
}

func TestWheel_BuiltWithCgo_PromisesNoCLibrary(t *testing.T) {
	here := smallTarget(t, "linux/amd64")
	here.cgo = true
	p := packager{out: t.TempDir(), version: "v1.2.3", date: commitTime}
	if err := p.writeWheel(here); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(p.out, "reparto_bin-1.2.3-py3-none-linux_x86_64.whl")); err != nil {
		t.Error(err)
	}
}
