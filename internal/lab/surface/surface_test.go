package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

func TestMissing_ChangedSurface_ReportsOnlyBreaks(t *testing.T) {
	old := []string{"f", "! f needs a", "! f needs b", "g"}
	now := []string{"f", "! f needs a", "! f needs c", "h", "! h needs a"}
	if got, want := missing(old, now), []string{"gone: g", "new: f needs c"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFlagsIn_WrappedHelp_GivesTheFacts(t *testing.T) {
	const help = `Usage:
  client x

Flags:
  -t, --ttl duration       as for
                           --other (default the balancer's) [$REPARTO_TTL] (default
                           7d)
      --output text|json   how [$REPARTO_OWN or $REPARTO_OUTPUT] (default text)
      --all                every one
`
	want := `x is a command
x --ttl takes duration
x --ttl defaults to 168h0m0s
x --ttl is -t
x --ttl reads REPARTO_TTL
x --output takes text
x --output takes json
x --output defaults to text
x --output reads REPARTO_OWN
x --output reads REPARTO_OUTPUT
x --all takes switch
x --all defaults to nothing`
	if got := strings.Join(command{"x", flagsIn(help)}.facts(), "\n"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestColumnsOf_NewColumn_IsABreakUnlessItIsLast(t *testing.T) {
	old := columnsOf("task: a\n\nWORKER  SENT BY  IN/s\nw1      shop     7\n")
	for table, want := range map[string][]string{
		"WORKER     SENT BY  IN/s  FAILED\n": nil,
		"WORKER  SENT BY  FAILED  IN/s\n":    {"gone: column 3 is IN/s"},
	} {
		if got := missing(old, columnsOf(table)); !slices.Equal(got, want) {
			t.Errorf("%q breaks %q, want %q", table, got, want)
		}
	}
}

func TestShapeOf_EachFormat_GivesNamesAndTypes(t *testing.T) {
	for out, want := range map[string]string{
		`{"a":[{"state":"X"}],"n":1}`: ".a;.a[].state;.a[].state is X;.n;.n is a float64",
		"HTTP/1.1 202 Accepted\r\nDate: now\r\nLocation: /x\r\n\r\nevent: task\ndata: {\"done\":true}\n": "status 202;header location;event: task;.done;.done is a bool",
		"# TYPE reparto_x gauge\nreparto_x{function=\"f\"} 1\ngo_y{a=\"b\"} 1\n":                         "# TYPE reparto_x gauge;reparto_x has the label function",
		"REPARTO_ATTEMPT=1\nHOME=/\nmax-lost: 3 # default\n":                                             "REPARTO_ATTEMPT=;max-lost:",
		"openapi: 3\nid: {name: id, in: path}\npaths: {/x: [{$ref: '#/id'}]}\n":                          "route /x;route /x id in path",
	} {
		if got := strings.Join(shapeOf(out), ";"); got != want {
			t.Errorf("%q: got %s, want %s", out, got, want)
		}
	}
}

// One environment often serves all programs, so a value that suits one must not stop another.
func TestVariables_AllCommands_HaveOneTypeEach(t *testing.T) {
	testkit.Long(t)
	binaries := &testkit.Binaries{Programs: []string{"..."}}
	t.Cleanup(binaries.Remove)
	commands, err := readCommands(t.Context(), filepath.Dir(binaries.Path(t, "client")))
	if err != nil {
		t.Fatal(err)
	}
	type use struct{ flag, kind string }
	first := map[string]use{}
	for _, c := range commands {
		if strings.HasPrefix(c.name, "reparto") {
			continue // it has the commands of the other programs once more
		}
		for _, f := range c.flags {
			names := f.variables()
			if len(names) == 0 {
				continue
			}
			this := use{c.name + " --" + f.name, f.kind()}
			if this.flag == "client cancel --state" || this.flag == "client retry --state" || this.flag == "client delete --state" {
				continue // they take some of the states of list, and read the variable only with --all
			}
			if other, seen := first[names[0]]; !seen {
				first[names[0]] = this
			} else if other.kind != this.kind {
				t.Errorf("%s is %s for %s, but %s for %s: use cli.PreferVariable", names[0], other.kind, other.flag, this.kind, this.flag)
			}
		}
	}
	if first["REPARTO_STORE"].flag == "" || first["REPARTO_ON_LIMIT"].flag == "" {
		t.Errorf("the help of some commands was not understood; the variables are %v", first)
	}
}
