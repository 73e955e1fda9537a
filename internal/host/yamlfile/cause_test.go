package yamlfile

import (
	"strings"
	"testing"
)

func TestParse_DamagedByAnEditor_NamesTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"```yaml\na: 1\n```\n":             "line 1 is the fence",
		"a:\n\tb: 1\n":                     "line 2 is indented with a tab",
		"a: 1\nb:\u00a02\nc: 3\n":          "line 2 has a no-break space",
		"a: 1\nstore: \"file:C:\\data\"\n": "line 2 has a Windows path",
		"a: 1\n\nnote: caf\xe9 noir\n":     "line 3 is not UTF-8",
	} {
		if _, err := Parse("f.yaml", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v; want %q", text, err, want)
		}
	}
}

func TestParse_MistakeInLineTwo_NamesItAndTheCure(t *testing.T) {
	const quotes = ": put it in quotes"
	for line, want := range map[string]string{
		"k:20": "lines 2 to 5: could not find expected ':'; line 2 has no space", "k 20": "lines 2 to 5",
		`k: "open`: "lines 2 to 7", "k: [a, b": "lines 2 to 5", "k: 'it's'": "line 2 has an apostrophe",
		`k: "x"# note`: "put a space before the #", "k: [a]# note": "put a space before the #",
		`k: "a\'b"`: "begins no escape", `k: "\d+"`: "begins no escape",
		"k: memory:": quotes, "k: memory: # note": quotes, "k: a: b": quotes, "k: {a: memory:, b: 1}": quotes,
		"k: *": quotes, "k: */5 * * * *": quotes, "k: *.x": quotes, "k: @daily": quotes, "k: `a`": quotes, "k: %x": quotes,
		"k: [a, *]": quotes, "k: [a.*, *.b]": quotes, "k: {cron: * * * * *}": quotes, "*: {a: 1}": quotes, "k:\n  - *": quotes,
		"k: !urgent mail": quotes, "k: !secret": quotes, "k: [urgent] mail": quotes, `k: "a" and "b"`: "single quotes",
		`k: "{"a": 1}"`: "single quotes", "k: \"open\nl: \"x\"": "line 2 has no closing quote",
		"k:\n  -name: a\n   b: 1": "line 3 has no space after its dash", "k:\n  f\n    b: 1": "line 3 has no colon",
		"k: [::1]:9090": quotes, "k: {trace_id}/x": quotes, "k: - a": quotes, "k: |x": quotes, "k: ,a": quotes,
	} {
		text := "a: 1\n" + line + "\n\n# note\nz: 1\ny: 2\n"
		for _, saved := range []string{text, strings.ReplaceAll(text, "\n", "\r\n"), inUTF16(text)} {
			if _, err := Parse("f.yaml", []byte(saved)); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: %v; want %q", saved, err, want)
			}
		}
	}
}

func inUTF16(ascii string) string {
	return "\xFF\xFE" + strings.Join(strings.Split(ascii, ""), "\x00") + "\x00"
}

func TestParse_WrongIndentationBesideAliasesAndColons_AdvisesNoQuotes(t *testing.T) {
	const text = "a: &x 1\nb: *x\nc: |\n  d: e: f\ng: file:data\n h: http://example.test/\n"
	_, err := Parse("f.yaml", []byte(text))
	if want := "f.yaml: line 6: mapping values are not allowed in this context"; err == nil || err.Error() != want {
		t.Errorf("got %v; want %q", err, want)
	}
}
