//go:build unix

package manual

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

// programs are the commands that run the guides in one language.
type programs struct {
	runner []string
	file   func(page, name string) []string
	env    []string
}

// builders has a function for each language, which builds the code of all pages in a directory. What a builder puts
// before a page's code stands on line 1, so that errors name the lines of the page.
var builders = map[string]func(t *testing.T, dir string, pages []source) programs{
	"go": buildGo, "python": buildPython, "ts": buildTypeScript,
}

const runnerDir = "internal/lab/manual/testdata/runner"

// goPackages are those that a block may use without an import.
var goPackages = strings.Fields(`bytes context encoding/json errors fmt io log log/slog net/http os os/signal slices
	strconv strings sync syscall time github.com/jackc/pgx/v5 github.com/jackc/pgx/v5/pgxpool golang.org/x/sync/errgroup
	reparto/client reparto/client/admin reparto/client/schedules reparto/worker reparto/worker/typed`)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func inRepository(t *testing.T, name string) string {
	absolute, err := filepath.Abs(root + name)
	noError(t, err)
	return absolute
}

func writeFile(t *testing.T, name, content string) {
	noError(t, os.MkdirAll(filepath.Dir(name), 0o700))
	noError(t, os.WriteFile(name, []byte(content), 0o600))
}

func compile(t *testing.T, program string, args ...string) {
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", program, err, out)
	}
}

func buildGo(t *testing.T, dir string, pages []source) programs {
	overlay := map[string]string{}
	add := func(name, code string) {
		writeFile(t, filepath.Join(dir, name), code)
		overlay[inRepository(t, runnerDir+"/"+name)] = filepath.Join(dir, name)
	}
	main := fmt.Sprintf("package main\nimport %q\n", "reparto/"+runnerDir)
	for _, s := range pages {
		main += fmt.Sprintf("import _ %q\n", "reparto/"+runnerDir+"/"+s.name())
		add(s.name()+"/page.go", goModule(s))
		for name, code := range s.files {
			name = strings.Replace(name, "_test.go", "_tests.go", 1)
			add(s.name()+"/"+name, strings.Replace(code, "package main", "package page", 1))
		}
	}
	add("main/main.go", main+"func main() { runner.Main() }\n")
	encoded, err := json.Marshal(map[string]any{"Replace": overlay})
	noError(t, err)
	writeFile(t, dir+"/overlay.json", string(encoded))
	runner := dir + "/runner"
	compile(t, "go", "build", "-ldflags=-s -w", "-overlay", dir+"/overlay.json", "-o", runner, "./testdata/runner/main")
	file := func(page, name string) []string { return []string{runner, page, name} }
	return programs{runner: []string{runner}, file: file}
}

func goModule(s source) string {
	code := s.module + "\n"
	for _, own := range s.own {
		name, result, hasResult := strings.Cut(own, " ")
		if hasResult {
			code += fmt.Sprintf("var %s = runner.Query[%s](%[1]q)\n", name, result)
		} else {
			code += fmt.Sprintf("var %s = runner.Action(%[1]q)\n", name)
		}
	}
	options, functions := "worker.Options{}", ""
	if s.declares("options") {
		options = "options"
	}
	for _, name := range functionsOf(s.all()) {
		functions += fmt.Sprintf("%q: %[1]s, ", name)
	}
	code += fmt.Sprintf("func init() { runner.Pages[%q] = runner.Page{map[string]any{%s}, %s, %s} }\n",
		s.name(), functions, goHandlers(s), options)
	head := fmt.Sprintf("package page; import %q", "reparto/"+runnerDir)
	withoutComments := regexp.MustCompile(`// .*`).ReplaceAllString(code, "")
	for _, name := range goPackages {
		use := regexp.MustCompile(`\b` + path.Base(strings.TrimSuffix(name, "/v5")) + `\.[A-Z]`)
		if use.MatchString(withoutComments) {
			head += fmt.Sprintf("; import %q", name)
		}
	}
	return head + code
}

// goHandlers returns the page's variable handlers, or else pairs each definition SendMail with the function sendMail.
func goHandlers(s source) string {
	if s.declares("handlers") {
		return "handlers"
	}
	var pairs []string
	for _, found := range regexp.MustCompile(`(\w+) += typed\.Define`).FindAllStringSubmatch(s.module, -1) {
		handler := strings.ToLower(found[1][:1]) + found[1][1:]
		if slices.Contains(functionsOf(s.module), handler) {
			pairs = append(pairs, found[1]+".Handlers("+handler+")")
		}
	}
	return "worker.Merge(" + strings.Join(pairs, ", ") + ")"
}

func snakeCase(name string) string {
	return strings.ToLower(regexp.MustCompile(`[A-Z]`).ReplaceAllString(name, "_$0"))
}

func buildPython(t *testing.T, dir string, pages []source) programs {
	const python = "/usr/bin/python3" // another one on the path lacks Debian's packages
	if err := exec.Command(python, "-c", "import grpc, psycopg, pytest").Run(); err != nil {
		testkit.Missing(t, "grpcio", fmt.Errorf("import grpc, psycopg and pytest: %w", err))
	}
	writeFile(t, dir+"/runner.py", readFile(t, runnerDir+"/runner.py"))
	for _, s := range pages {
		own := "import runner"
		for _, function := range s.own {
			name, _, _ := strings.Cut(function, " ")
			own += fmt.Sprintf("; %s = runner.own(%q)", snakeCase(name), name)
		}
		const given = "; import reparto as sdk; client = sdk.Client(); worker = sdk.Worker()"
		writeFile(t, filepath.Join(dir, s.name(), "page.py"), own+given+s.module)
		for name, code := range s.files {
			writeFile(t, filepath.Join(dir, s.name(), name), own+"  "+code)
		}
	}
	file := func(page, name string) []string {
		if strings.HasPrefix(name, "test_") {
			return []string{python, "-m", "pytest", "-p", "reparto.pytest_plugin", filepath.Join(dir, page, name)}
		}
		return []string{python, "-u", filepath.Join(dir, page, name)}
	}
	env := []string{"PYTHONPATH=" + dir + ":" + inRepository(t, "sdk/python"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD=1"}
	return programs{runner: []string{python, "-u", dir + "/runner.py"}, file: file, env: env}
}

func buildTypeScript(t *testing.T, dir string, pages []source) programs {
	node, sdk := testkit.Program(t, "node"), inRepository(t, "sdk/typescript")
	if _, err := os.Stat(sdk + "/dist/node.js"); err != nil {
		testkit.Missing(t, "node", fmt.Errorf("run npm ci in sdk/typescript: %w", err))
	}
	// The pages find the SDK in their own node_modules, and its development packages one level up.
	noError(t, os.Symlink(sdk+"/node_modules", dir+"/node_modules"))
	dir += "/pages"
	noError(t, os.MkdirAll(dir+"/node_modules/@reparto", 0o700))
	noError(t, os.Symlink(sdk, dir+"/node_modules/@reparto/sdk"))
	writeFile(t, dir+"/package.json", `{"type": "module"}`)
	writeFile(t, dir+"/tsconfig.json", readFile(t, runnerDir+"/tsconfig.json"))
	writeFile(t, dir+"/runner.ts", readFile(t, runnerDir+"/runner.ts"))
	for _, s := range pages {
		writeFile(t, filepath.Join(dir, s.name(), "page.ts"), typeScriptModule(s))
		for name, code := range s.files {
			writeFile(t, filepath.Join(dir, s.name(), name), typeScriptStandIns(s)+code)
		}
	}
	compile(t, sdk+"/node_modules/.bin/tsc", "-p", dir)
	file := func(page, name string) []string {
		return []string{node, filepath.Join(dir, page, strings.TrimSuffix(name, ".ts")+".js")}
	}
	return programs{runner: []string{node, dir + "/runner.js"}, file: file}
}

func typeScriptStandIns(s source) string {
	types := map[string]string{"": "void", "int": "number", "string": "string", "[]string": "string[]", "bool": "boolean"}
	code := `import * as runner from "../runner.js";`
	for _, own := range s.own {
		name, result, _ := strings.Cut(own, " ")
		code += fmt.Sprintf("const %s = runner.own<%s>(%[1]q);", name, cmp.Or(types[result], "any"))
	}
	return code
}

func typeScriptModule(s source) string {
	head := typeScriptStandIns(s) + `import * as sdk from "@reparto/sdk/node";`
	if !s.declares("client") {
		head += "const client = sdk.createClient();"
	}
	if !s.declares("worker") {
		head += "const worker = new sdk.Worker();"
	}
	functions := strings.Join(functionsOf(s.module), ", ")
	return head + s.module + "export { client, worker }; export const functions = {" + functions + "};\n"
}
