package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

// enter makes a directory with these files the current one.
func enter(t *testing.T, files map[string]string) {
	t.Helper()
	tree := fstest.MapFS{}
	for name, text := range files {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	t.Chdir(t.TempDir())
	if err := os.CopyFS(".", tree); err != nil {
		t.Fatal(err)
	}
}

// events returns a Go report. Each line is an action, and the name of a test unless it concerns the package.
func events(lines ...string) string {
	var report strings.Builder
	for _, line := range lines {
		action, test, _ := strings.Cut(line, " ")
		fmt.Fprintf(&report, `{"Action":%q,"Package":"m/p","Test":%q}`, action, test)
	}
	return report.String()
}

func TestJudge_ListAndReports_MustAgree(t *testing.T) {
	const failed = `<testcase classname="c" name="x[1]"><failure message="wrong"/></testcase>`
	for name, c := range map[string]struct{ list, junit, events, want string }{
		"all pass":       {},
		"listed":         {list: "c x[1] # why\nhelper h.py # why", junit: failed},
		"pattern":        {list: "c x* # why", junit: failed},
		"by chance":      {list: "maybe c 0 # why\nmaybe c x* # why", junit: failed},
		"not listed":     {junit: failed, want: "c x[1]\n\tdoes not pass"},
		"one name twice": {junit: failed + `<testcase classname="c" name="x[1]"/>`, want: "does not pass"},
		"skipped":        {junit: `<testcase name="x"><skipped/></testcase>`, want: "does not pass"},
		"not loaded":     {junit: `<testcase name="x"><error/></testcase>`, want: "does not pass"},
		"no reason":      {list: "c x[1] # ", junit: failed, want: "has no reason"},
		"listed passes":  {list: "c * # why", junit: failed, want: "c 0\n\tpasses"},
		"listed unknown": {list: "c y # why", want: "no such test"},
		"too few":        {list: "at least 11", events: events("pass"), want: "10 tests pass, want at least 11"},
		"low number":     {list: "at least 9", want: `write "at least 10"`},
		"no number":      {list: "at least 0", want: "how many"},
		"long list":      {list: "p * # why", events: events("fail A", "fail B"), want: "more than a tenth"},
		"subtest":        {list: "at least 11\np A/b # why", events: events("pass A/a", "fail A/b", "fail A", "fail")},
		"only parent":    {events: events("pass A/a", "fail A", "fail"), want: "p A\n"},
		"only package":   {events: events("pass A", "fail"), want: "FAIL: p\n"},
		"cut off":        {events: events("run A", "fail"), want: "p A\n"},
	} {
		t.Run(name, func(t *testing.T) {
			cases := []string{c.junit}
			for i := range 10 {
				cases = append(cases, fmt.Sprintf(`<testcase classname="c" name="%d"/>`, i))
			}
			junit := "<testsuites><testsuite>" + strings.Join(cases, "") + "</testsuite></testsuites>"
			enter(t, map[string]string{"list": "# a comment\nat least 10\n" + c.list, "a.xml": junit, "b": c.events})
			err := run(t.Context(), []string{"judge", "list", "a.xml", "b"}, io.Discard)
			if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func TestPrune_InternalsHaveGone_FailsOnlyTheirTests(t *testing.T) {
	enter(t, map[string]string{"go.mod": "module m\ngo 1.26", "p/p.go": "package p\nfunc kept() {}", "p/p_test.go": `
		package p
		import (
			"m/gone"
			"os"
			"testing"
		)
		func helper() { renamed(os.Args) }
		func TestImport(t *testing.T) { gone.F() }
		func TestHelper(t *testing.T) { helper() }
		func TestKept(t *testing.T) { kept() }`,
	})
	var report strings.Builder
	if err := run(t.Context(), []string{"prune", "./p"}, &report); err != nil {
		t.Fatal(err)
	}
	tests := results{}
	if err := tests.addEvents([]byte(report.String())); err != nil {
		t.Fatal(err)
	}
	if len(tests) != 2 || tests.passed() > 0 || tests["p TestImport"].output == "" || tests["p TestHelper"].output == "" {
		t.Errorf("the report has %v", tests)
	}
	if left, err := os.ReadFile("p/p_test.go"); err != nil || !strings.Contains(string(left), "{ kept() }") {
		t.Errorf("this is left: %s, %v", left, err)
	}
}
