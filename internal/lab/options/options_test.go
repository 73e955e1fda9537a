package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"reparto/internal/test/testkit"
)

// An sdk has one option, and its source has DOC in place of that option's doc comment.
type sdk struct {
	command []string
	files   map[string]string
	doc     string
	item    string
}

var sdks = map[string]sdk{
	"go": {
		command: []string{"go", "run", "."},
		files:   map[string]string{"sdk.go": "package sdk\ntype Options struct {\nDOC\nSlots int\n}\nfunc New(Options) {}\n"},
		doc:     "// Tasks at once.",
		item:    "- **`Slots`** `int`: Tasks at once.",
	},
	"python": {
		command: []string{"python3", "python.py"},
		files:   map[string]string{"__init__.py": "class Options(TypedDict):\n    slots: int\n    DOC\n"},
		doc:     `"""Tasks at once."""`,
		item:    "- **`slots`** `int`: Tasks at once.",
	},
	"typescript": {
		command: []string{"node", "typescript.mjs"},
		files: map[string]string{
			"package.json": `{"exports": {".": {"default": "./dist/index.js"}}}`,
			"src/index.ts": "export interface Options {\nDOC\nslots?: number;\n}\nexport function run(options: Options): void {}\n",
		},
		doc:  "/** Tasks at once. */",
		item: "- **`slots`** `number`: Tasks at once.",
	},
}

func (s sdk) generate(t *testing.T, doc string) (string, error) {
	t.Helper()
	files := fstest.MapFS{}
	for name, text := range s.files {
		files[name] = &fstest.MapFile{Data: []byte(strings.Replace(text, "DOC", doc, 1))}
	}
	directory := t.TempDir()
	if err := os.CopyFS(directory, files); err != nil {
		t.Fatal(err)
	}
	generator := exec.CommandContext(t.Context(), testkit.Program(t, s.command[0]), s.command[1:]...)
	generator.Args = append(generator.Args, directory)
	out, err := generator.CombinedOutput()
	return string(out), err
}

func needCompiler(t *testing.T) {
	t.Helper()
	if _, err := os.Stat("../surface/sdks/node_modules/typescript"); err != nil {
		testkit.Missing(t, "typescript", err)
	}
}

func TestGenerators_Option_IsListedOnlyWithItsDescription(t *testing.T) {
	needCompiler(t)
	for language, s := range sdks {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			if out, err := s.generate(t, s.doc); err != nil || !strings.Contains(out, s.item) {
				t.Errorf("with a description, got %v and:\n%s\nwant %s", err, out, s.item)
			}
			if out, err := s.generate(t, ""); err == nil || !strings.Contains(out, "has no description") {
				t.Errorf("without a description, got %v and:\n%s", err, out)
			}
		})
	}
}

func TestStage_StalePages_FailsAndNamesEach(t *testing.T) {
	needCompiler(t)
	directory := t.TempDir()
	for language := range sdks {
		page, err := os.ReadFile("../../../docs/reference/" + language + ".md")
		if err != nil {
			t.Fatal(err)
		}
		page = append(page, "- **`removed`**: an option that is gone.\n"...)
		if err := os.WriteFile(filepath.Join(directory, language+".md"), page, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	stage := exec.CommandContext(t.Context(), "../../../.ci/options")
	stage.Env = append(os.Environ(), "OPTIONS_PAGES="+directory)
	out, err := stage.CombinedOutput()
	_, verdict, _ := strings.Cut(string(out), "out of date: ")
	for language := range sdks {
		if err == nil || !strings.Contains(verdict, language+".md") {
			t.Errorf("the stage did not fail for %s.md: %v\n%s", language, err, out)
		}
	}
}
