package console

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestWords_AllTexts_ExistAndAreUsed compares the keys in templates and code with words.
func TestWords_AllTexts_ExistAndAreUsed(t *testing.T) {
	used := map[string]bool{}
	read := func(pattern string, keys *regexp.Regexp) {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatal(pattern, err)
		}
		for _, file := range files {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if strings.HasPrefix(file, "words") || strings.HasSuffix(file, "_test.go") {
				continue
			}
			for _, found := range keys.FindAllStringSubmatch(string(source), -1) {
				used[found[1]] = true
			}
		}
	}
	read("templates/*.html", regexp.MustCompile(`\.T\.(\w+)`))
	read("*.go", regexp.MustCompile(`\.T\["(\w+)"\]`))
	for key := range used {
		if _, ok := words[key]; !ok {
			t.Errorf("%s is used, but is not among the words", key)
		}
	}
	read("*.go", regexp.MustCompile(`"(\w+)"`)) // keys that are passed on
	for key, text := range words {
		if !used[key] && !slices.Contains([]string{"flag", "environment", "file", "default"}, key) { // sources of settings
			t.Errorf("%s is among the words, but is not used", key)
		}
		if strings.Count(text.en, "%") != strings.Count(text.es, "%") {
			t.Errorf("%s has different verbs in its languages: %q, %q", key, text.en, text.es)
		}
	}
}

func TestClean_DisguisedText_BecomesVisible(t *testing.T) {
	for text, want := range map[string]string{
		"plain ñ\n\tline":   "plain ñ\n\tline",
		"\x1b[31mred":       `\x1b[31mred`,
		"a\u202egnp.exe":    `a\u202egnp.exe`,
		"a\x00b\r":          `a\x00b\r`,
		"\u2066x\u2069\x7f": `\u2066x\u2069\x7f`,
	} {
		if got := clean(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
	if got := short(strings.Repeat("é ", 50_000), 5); got != "é é é…" {
		t.Errorf("got %q", got)
	}
}
