package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// runWith returns a run in which all of our figures have one value, and all of the peers' another.
func runWith(ours, theirs float64) map[string]results {
	run := map[string]results{}
	for _, c := range readmeComparisons {
		if run[c.table].values == nil {
			run[c.table] = results{values: map[[2]string][]float64{}}
		}
		run[c.table].values[[2]string{c.ours.row, c.ours.column.title}] = []float64{ours}
		run[c.table].values[[2]string{c.theirs.row, c.theirs.column.title}] = []float64{theirs}
	}
	return run
}

func TestReadmeTable_WholeRun_HasTheBetterFigureInBold(t *testing.T) {
	got, isWhole := readmeTable(runWith(200, 100), "2 cores")
	for _, want := range []string{"| 200 µs | NATS: **100 µs** |", "| **200** | NATS: 100 |", "share 2 cores."} {
		if !isWhole || !strings.Contains(got, want) {
			t.Errorf("want %q in:\n%s", want, got)
		}
	}
	tie, _ := readmeTable(runWith(100.1, 100.1), "2 cores")
	if strings.Contains(tie, "**") {
		t.Errorf("equal figures have a winner:\n%s", tie)
	}
}

func TestReadmeTable_FigureIsMissing_GivesNoTable(t *testing.T) {
	run := runWith(200, 100)
	delete(run["jobs"].values, [2]string{riverBulk, toDone.title})
	got, isWhole := readmeTable(run, "2 cores")
	if isWhole {
		t.Errorf("got a table without River's figure:\n%s", got)
	}
}

func TestChoose_Readme_HasEachFigureAndInstallsNothing(t *testing.T) {
	everything := *regexp.MustCompile("")
	o := options{tables: everything, rows: everything, readme: true, scale: 1}
	chosen, err := o.choose(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range readmeComparisons {
		at := slices.IndexFunc(chosen, func(of table) bool { return of.name == c.table })
		if at < 0 {
			t.Fatalf("%s: there is no table %s", c.title, c.table)
		}
		for _, f := range []figure{c.ours, c.theirs} {
			hasRow := slices.ContainsFunc(chosen[at].rows, func(r row) bool { return r.name == f.row })
			hasColumn := slices.ContainsFunc(chosen[at].columns, func(of column) bool { return of.title == f.column.title })
			if !hasRow || !hasColumn {
				t.Errorf("%s: the table lacks the row %q or the column %q", c.title, f.row, f.column.title)
			}
		}
	}
	for _, command := range o.builds(chosen) {
		if command[0] != "go" {
			t.Errorf("the README's run needs %v", command)
		}
	}
}

func TestPublishReadme_Table_ReplacesOneWithTheSameRows(t *testing.T) {
	readme, err := os.ReadFile(filepath.Join(top(), "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range readmeComparisons {
		if !strings.Contains(string(readme), "| "+c.title+" |") {
			t.Errorf("the README lacks the row %q", c.title)
		}
	}
	file := filepath.Join(t.TempDir(), "README.md")
	if err := os.WriteFile(file, readme, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := publishReadme(filepath.Dir(file), "readme", "the new table\n"); err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(file)
	if err != nil || !strings.Contains(string(got), "the new table\n"+closing) {
		t.Errorf("got %s, %v", got, err)
	}
}
