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
