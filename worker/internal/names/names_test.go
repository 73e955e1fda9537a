package names

import (
	"strings"
	"testing"
)

func TestID_Generated_IsValid(t *testing.T) {
	for _, host := range []string{"", "büro 7", "日本", strings.Repeat("h", 300), "build-7.example.org"} {
		id := idFor(host)
		if err := Check("id", id, WorkerIDSpecials); err != nil {
			t.Error(err)
		}
	}
}

func TestCut_MultibyteText_KeepsCharactersWhole(t *testing.T) {
	for _, c := range []struct {
		s    string
		n    int
		want string
	}{{"abc", 3, "abc"}, {"abcd", 3, "abc"}, {"aäb", 2, "a"}, {"日本", 5, "日"}, {"日", 0, ""}} {
		if got := Cut(c.s, c.n); got != c.want {
			t.Errorf("Cut(%q, %d) = %q, want %q", c.s, c.n, got, c.want)
		}
	}
}
