package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const example = "package p\n\nfunc f() int {\n\tg()\n\tg()\n\treturn 1\n}\n"

func plantInExample(t *testing.T, list string) (map[string]string, error) {
	t.Helper()
	root := t.TempDir()
	if err := os.WriteFile(filepath.Join(root, "p.go"), []byte(example), 0o600); err != nil {
		t.Fatal(err)
	}
	faults, err := parseList(list)
	if err != nil {
		return nil, err
	}
	return plant(root, faults)
}

func TestPlant_TwoFaultsInOneFile_EachHasItsSwitch(t *testing.T) {
	files, err := plantInExample(t, "A list.\r\n=== a: promise 1\r\nWhy.\r\n@@ p.go\r\n g()\r\n-g()\r\n+if !PLANTED { g() }\r\n"+
		"\n=== b: promise 2\n@@ p.go\n+if PLANTED { return 2 }\n return 1\n")
	want := "package p\n\nfunc f() int {\n\tg()\nif (plantedFault == \"b\") { return 2 }\n\treturn 1\n}\n"
	want = strings.Replace(want, "\tg()\n", "\tg()\nif !(plantedFault == \"a\") { g() }\n", 1)
	if err != nil || files["p.go"] != want {
		t.Errorf("got %v and\n%s\nwant\n%s", err, files["p.go"], want)
	}
	if !strings.HasPrefix(files["planted.go"], "package p\n") {
		t.Errorf("the switch is in\n%s", files["planted.go"])
	}
}

func TestPlant_InvalidList_IsRefusedWithTheReason(t *testing.T) {
	const a, b = "=== a: promise 1\n@@ p.go\n", "=== b: promise 1\n@@ p.go\n"
	for want, list := range map[string]string{
		"want a heading":      "=== A name\n",
		"begin a line":        a + "return 1\n",
		"no new line has":     a + "-return 1\n+return 2\n",
		"0 places":            a + "-return 2\n+_ = PLANTED\n",
		"2 places":            a + "-g()\n+_ = PLANTED\n",
		"is replaced by a to": a + "-return 1\n+_ = PLANTED\n" + b + "-return 1\n+_ = PLANTED\n",
		"with its faults":     a + "-return 1\n+if PLANTED {\n",
	} {
		if _, err := plantInExample(t, list); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// A change of the product that removes the place of a fault must move the fault, or the score would mean less.
func TestLists_OfTheSimulation_FitTodaysCode(t *testing.T) {
	const root = "../../../.."
	paths, err := filepath.Glob(filepath.Join(root, simulation, "testdata", "planted*.txt"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no lists: %v", err)
	}
	var all []*fault
	for _, path := range paths {
		faults, err := readList(path)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, faults...)
	}
	if _, err := plant(root, all); err != nil {
		t.Error(err)
	}
}
