package arch

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/mod/modfile"
)

// Another version of one library makes Go compile everything that imports it once more, which costs the gate minutes.
func TestSideModules_SharedLibraries_HaveTheMainModulesVersions(t *testing.T) {
	wanted := versionsIn(t, ".")
	for _, dir := range []string{
		"internal/bench/peers",
		"internal/test/browser",
		"internal/test/deploy",
		"internal/test/libraries",
		"internal/tools/pinned/versitygw",
	} {
		for library, version := range versionsIn(t, dir) {
			want, shared := wanted[library]
			if shared && version != want {
				t.Errorf("%s/go.mod has %s %s: require %s, or replace it with that version", dir, library, version, want)
			}
		}
	}
}

// versionsIn returns the version with which a module builds each of its libraries.
func versionsIn(t *testing.T, dir string) map[string]string {
	t.Helper()
	path := filepath.Join(root, dir, "go.mod")
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	file, err := modfile.Parse(path, text, nil)
	if err != nil {
		t.Fatal(err)
	}
	versions := map[string]string{}
	for _, required := range file.Require {
		versions[required.Mod.Path] = required.Mod.Version
	}
	for _, replaced := range file.Replace {
		versions[replaced.Old.Path] = replaced.New.Version
	}
	return versions
}
