package yamlfile

import (
	"fmt"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

// flat writes a tree without white space.
func flat(n *yaml.Node) string {
	if n.Kind == yaml.ScalarNode {
		return n.Value
	}
	var parts []string
	for _, child := range n.Content {
		parts = append(parts, flat(child))
	}
	return "(" + strings.Join(parts, ",") + ")"
}

func TestParse_AliasesAndMergeKeys_AreReplaced(t *testing.T) {
	for text, want := range map[string]string{
		"[&a x, *a]":                                   "(x,x)",
		"[&a [x], &b [*a, *a], *b]":                    "((x),((x),(x)),((x),(x)))",
		"[&k x, {*k : 1}]":                             "(x,(x,1))",
		"[&a {x: 1, y: 2}, {<<: *a, y: 3}]":            "((x,1,y,2),(y,3,x,1))",
		"[&a {x: 1}, &b {x: 2, y: 2}, {<<: [*a, *b]}]": "((x,1),(x,2,y,2),(x,1,y,2))",
		"{<<: text, '<<': {x: 1}}":                     "(<<,text,<<,(x,1))",
	} {
		if top, err := Parse("f.yaml", []byte(text)); err != nil || flat(top.Node) != want {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

func keys(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "k%d: v,", i)
	}
	return "{" + b.String() + "}"
}

func TestParse_Invalid_IsRefusedBriefly(t *testing.T) {
	doubling := "a0: &a0 [x]\n"
	for i := range 100 {
		doubling += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	long := strings.Repeat("x", 200_000)
	for name, c := range map[string]struct{ text, want string }{
		"empty":          {"# nothing\n", "is empty"},
		"two documents":  {"a: 1\n---\na: 2", "more than one YAML document"},
		"a cycle":        {"a: 1\nb: &b [*b]", "line 2: the alias *b is a part of"},
		"unknown anchor": {"a: *" + long, "unknown anchor"},
		"doubling":       {doubling, "use fewer aliases"},
		"wide":           {"[&a " + keys(1000) + strings.Repeat(", *a", 1000) + "]", "use fewer aliases"},
		"long text":      {"[&a " + long + strings.Repeat(", *a", 1000) + "]", "use fewer aliases"},
		"nested merges":  {strings.Repeat("{<<: ", 1100) + keys(1000) + strings.Repeat("}", 1100), "use fewer aliases"},
	} {
		if _, err := Parse("f.yaml", []byte(c.text)); err == nil || !strings.Contains(err.Error(), c.want) || len(err.Error()) > 300 {
			t.Errorf("%s: %.400v, want %q", name, err, c.want)
		}
	}
}

func TestParse_LargestUsefulAliases_AreAccepted(t *testing.T) {
	task := "&a {payload: " + strings.Repeat("x", 64<<10) + ", metadata: " + keys(96) + "}"
	if _, err := Parse("f.yaml", []byte("["+task+strings.Repeat(", *a", 1000)+"]")); err != nil {
		t.Error(err)
	}
}
