package cli

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"reparto/internal/store/record"
	"reparto/internal/wire/feature"

	"golang.org/x/mod/semver"
)

func TestVersionOfModule_WithoutATag_NamesTheNextRelease(t *testing.T) {
	for module, want := range map[string]string{
		"": Development, "(devel)": Development, "v0.3.0": "v0.3.0", "v0.10.0": "v0.10.0",
		"v0.0.0-20261226185453-598de77a1234":         Development + ".0.20261226185453-598de77a1234",
		"v0.3.1-0.20261226185453-598de77a1234+dirty": Development + ".0.20261226185453-598de77a1234+dirty",
	} {
		if got := versionOfModule(module); got != want {
			t.Errorf("%q: %q, want %q", module, got, want)
		}
	}
}

func TestDevelopment_EachPackage_HasItsNumber(t *testing.T) {
	number := strings.TrimSuffix(strings.TrimPrefix(Development, "v"), "-dev")
	for file, before := range map[string]string{
		"sdk/python/reparto/__init__.py": `__version__ = "`, "sdk/typescript/package.json": `"version": "`, "deploy/helm/Chart.yaml": "\nversion: ",
	} {
		if text, err := os.ReadFile("../../" + file); !strings.Contains(string(text), before+number) {
			t.Errorf("%s lacks the version %s: %v", file, number, err)
		}
	}
}

func TestDevelopment_ReleaseNameAndGeneration_HaveItsNumber(t *testing.T) {
	name := strings.TrimPrefix(semver.MajorMinor(Development), "v")
	if feature.Release != name || fmt.Sprint("0.", feature.Number) != name || record.Generation != feature.Number {
		t.Errorf("%s has the name %s, the number %d and the generation %d",
			Development, feature.Release, feature.Number, record.Generation)
	}
}

// The guards take the last line of .ci/releases as the last release. As text, 0.10.0 would sort before 0.9.0.
func TestVersions_InEachList_AreInNumericOrderUpToDevelopment(t *testing.T) {
	for _, list := range []struct {
		file, before string
		newestFirst  bool
	}{
		{".ci/releases", `\w+ +# `, false},
		{"CHANGELOG.md", "## ", true},
		{"sdk/python/CHANGELOG.md", "## ", true},
		{"sdk/typescript/CHANGELOG.md", "## ", true},
		{"docs/operate/upgrading.md", "## From ", true},
	} {
		text, err := os.ReadFile("../../" + list.file)
		if err != nil {
			t.Fatal(err)
		}
		var versions []string
		for _, found := range regexp.MustCompile(`(?m)^`+list.before+`(\d+\.\d+\.\d+)`).FindAllSubmatch(text, -1) {
			versions = append(versions, "v"+string(found[1]))
		}
		if list.newestFirst {
			slices.Reverse(versions)
		}
		if len(versions) == 0 || !slices.IsSortedFunc(append(versions, Development), semver.Compare) {
			t.Errorf("%s has %v: want ascending versions below %s", list.file, versions, Development)
		}
	}
}
