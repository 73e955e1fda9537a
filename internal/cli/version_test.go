package cli

import (
	"os"
	"strings"
	"testing"
)

func TestVersionOfModule_WithoutATag_NamesTheNextRelease(t *testing.T) {
	for module, want := range map[string]string{
		"": Development, "(devel)": Development, "v0.3.0": "v0.3.0",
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
