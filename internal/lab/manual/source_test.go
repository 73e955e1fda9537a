//go:build unix

package manual

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

var (
	fencedBlock = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$")
	fileComment = regexp.MustCompile(`^(?://|#) ([\w.]+\.(?:go|py|ts))\n`)
	replacement = regexp.MustCompile("(?m)^replace `(.+)` with `(.+)`$")
	declaration = regexp.MustCompile(`(?m)^(@.*\n)?(?:export )?(?:async )?(?:func|def|function\*?) (\w+)\(`)
)

// source is the code of a guide in one language.
type source struct {
	guide
	// module has the blocks that are no files, at the lines that they have on the page, and then the hidden code.
	module string
	// files has the blocks that begin with a file's name in a comment. Blocks with one name are joined.
	files map[string]string
}

// name returns the anchor of a page's second part, and otherwise the name of the page.
func (g guide) name() string {
	file, heading, _ := strings.Cut(g.page, "#")
	return cmp.Or(heading, strings.TrimSuffix(path.Base(file), ".md"))
}

// secondParts has the anchor at which the second guide of a page begins, by the page's path. The checks in guides use
// this map, so only init can fill it.
var secondParts = map[string]string{}

func init() {
	for _, g := range guides {
		if file, heading, isPart := strings.Cut(g.page, "#"); isPart {
			secondParts[file] = heading
		}
	}
}

// text returns the guide's part of its page. A second part begins with empty lines, so that its lines keep their numbers.
func (g guide) text(t *testing.T) string {
	file, heading, _ := strings.Cut(g.page, "#")
	text := readFile(t, file)
	if secondParts[file] == "" {
		return text
	}
	title := regexp.MustCompile("(?mi)^## " + strings.ReplaceAll(secondParts[file], "-", " ") + "$")
	at := title.FindStringIndex(text)
	if at == nil {
		t.Fatalf("%s has no heading with the anchor %s", file, secondParts[file])
	}
	first, second := text[:at[0]], text[at[0]:]
	if heading == "" {
		return first
	}
	return strings.Repeat("\n", strings.Count(first, "\n")) + second
}

// source returns the blocks whose fence names this language.
func (g guide) source(t *testing.T, language string) source {
	hidden, err := os.ReadFile("testdata/" + g.name() + ".txt")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	text := g.text(t)
	for _, found := range replacement.FindAllStringSubmatch(string(hidden), -1) {
		if !strings.Contains(text, found[1]) {
			t.Fatalf("%s lacks %s, which its test replaces", g.page, found[1])
		}
		text = strings.ReplaceAll(text, found[1], found[2])
	}
	text += string(hidden)
	s := source{guide: g, files: map[string]string{}}
	for _, at := range fencedBlock.FindAllStringSubmatchIndex(text, -1) {
		if text[at[2]:at[3]] != language {
			continue
		}
		code := text[at[4]:at[5]]
		if file := fileComment.FindStringSubmatch(code); file != nil {
			s.files[file[1]] += code
			continue
		}
		gap := strings.Count(text[:at[4]], "\n") - strings.Count(s.module, "\n")
		s.module += strings.Repeat("\n", gap) + code
	}
	return s
}

func (s source) all() string {
	code := s.module
	for _, file := range s.files {
		code += file
	}
	return code
}

// declares reports whether the module has this variable at its top level.
func (s source) declares(name string) bool {
	return regexp.MustCompile(`(?m)^(var |const )?` + name + ` = `).MatchString(s.module)
}

// functionsOf returns the functions at the top level, except those that a decorator registers.
func functionsOf(code string) (names []string) {
	for _, found := range declaration.FindAllStringSubmatch(code, -1) {
		if found[1] == "" {
			names = append(names, found[2])
		}
	}
	return names
}

// entryPoints returns the functions and files that no other code of the page uses. The test must run these.
func (s source) entryPoints() (names []string) {
	code := regexp.MustCompile(`(//|# ).*|"[^"\n]*"`).ReplaceAllString(s.all()+goHandlers(s), "")
	for _, name := range functionsOf(s.module) {
		if len(regexp.MustCompile(`[^.\w]`+name+`\b`).FindAllString(code, 2)) < 2 {
			names = append(names, name)
		}
	}
	for name := range s.files {
		stem, isGo := strings.CutSuffix(name, ".go")
		isLibrary := isGo && stem != "main" && !strings.HasSuffix(stem, "_test")
		imported := regexp.MustCompile(`from ("\./` + name + `"|` + strings.TrimSuffix(name, ".py") + ` import)`)
		if !isLibrary && !imported.MatchString(s.all()) {
			names = append(names, name)
		}
	}
	return names
}
