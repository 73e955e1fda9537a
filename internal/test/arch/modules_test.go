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
	for _, dir := range []string{"internal/lab", "internal/tools/pinned/versitygw"} {
		for library, version := range versionsIn(t, dir) {
			want, shared := wanted[library]
			if shared && version != want {
				t.Errorf("%s/go.mod has %s %s: require %s, or replace it with that version", dir, library, version, want)
			}
		}
	}
}

// The laboratory's workspace would let the product import it there, but not where users build the product.
func TestProduct_Module_DoesNotRequireTheLaboratory(t *testing.T) {
	if _, required := versionsIn(t, ".")[module+"/internal/lab"]; required {
		t.Error("go.mod requires internal/lab: move what the product needs out of the laboratory")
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
