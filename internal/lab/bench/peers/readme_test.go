package main

import (
	"os"
	"path/filepath"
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

// cellOnPage returns a figure as docs/benchmarks.md has it.
func cellOnPage(t *testing.T, table string, f figure) string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(top(), "docs", "benchmarks.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, block, _, err := cutBlock(string(page), table)
	if err != nil {
		t.Fatal(err)
	}
	cellsOf := func(line string) []string { return strings.Split(strings.Trim(line, "| "), " | ") }
	lines := strings.Split(strings.TrimSpace(block), "\n")
	column := slices.Index(cellsOf(lines[0]), f.column.title)
	row := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "| "+f.row+" | ") })
	if column < 0 || row < 0 {
		t.Fatalf("the table %s lacks the row %q or the column %q", table, f.row, f.column.title)
	}
	return cellsOf(lines[row])[column]
}

func TestReadme_Figures_AreThoseOfTheBenchmarks(t *testing.T) {
	readme, err := os.ReadFile(filepath.Join(top(), "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	unary := "|"
	for _, name := range []string{noFrontName, plainStubName, streamStubName} {
		unary += " " + cellOnPage(t, "unary", figure{name, someCallers}) + " |"
	}
	lines := []string{unary}
	for _, c := range readmeComparisons {
		ours, theirs := cellOnPage(t, c.table, c.ours), cellOnPage(t, c.table, c.theirs)
		lines = append(lines, "| "+c.title+" | "+ours+" | "+c.peer+": "+theirs+" |")
	}
	for _, line := range lines {
		if !strings.Contains(strings.ReplaceAll(string(readme), "**", ""), line) {
			t.Errorf("the README lacks %q: measure all its tables in one run, as docs/benchmarks.md says", line)
		}
	}
}

func TestPublishReadme_Table_ReplacesTheOldOne(t *testing.T) {
	readme, err := os.ReadFile(filepath.Join(top(), "README.md"))
	if err != nil {
		t.Fatal(err)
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
