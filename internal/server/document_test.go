package server

import (
	"flag"
	"os"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write the tables of access into their files")

// accessTables has the answers that the tests of access expect. docs/operate/auth.md describes them.
const accessTables = "testdata/access.txt"

// inDocument compares a table with the one between its marks in a file, or writes it there.
func inDocument(t *testing.T, file, mark, table string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	begin, end := "<!-- "+mark+" -->\n", "<!-- /"+mark+" -->"
	before, rest, ok := strings.Cut(string(text), begin)
	was, after, closed := strings.Cut(rest, end)
	if !ok || !closed {
		t.Fatalf("%s has no marks %s and %s", file, begin, end)
	}
	if *rewrite {
		if err := os.WriteFile(file, []byte(before+begin+table+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if was != table {
		t.Errorf("the table is now\n%s\nand in %s it is\n%s\n(after a look at it: go test ./internal/server -run %s -rewrite)", table, file, was, t.Name())
	}
}
