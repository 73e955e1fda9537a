package e2e

import (
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

// beforePasting prepares bash for the README's block. Compiling buf takes minutes, so go build only prints each tool
// that it should compile, and copies it from $PREBUILT.
const beforePasting = `set -e -o pipefail
go() {
  [ "$1" = build ]
  [[ $2 == -modfile=* ]] || return 0
  grep -qxF "	$5" "$CLONE/${2#*=}"
  echo "compiled ${5##*/}"
  cp "$PREBUILT/${5##*/}" "$4"
}
`

// tools has a script for each tool of the block. buf reads the clone, but writes into the test's directory, since other
// tests compile gen/ meanwhile.
var tools = map[string]string{
	"buf":     `out=$PWD && cd "$CLONE" && PATH=$WHOLE_PATH exec buf "$@" --output "$out"`,
	"grpcurl": `PATH=$WHOLE_PATH exec grpcurl "$@"`,
}

func TestREADME_PastedBlock_GetsResultsFromBothWorkersAndStopsAll(t *testing.T) {
	testkit.Long(t)
	testkit.Unix(t, "bash")
	t.Parallel()
	t.Run("with prebuilt tools", func(t *testing.T) { pasteBlock(t, true) })
	t.Run("with only Go", func(t *testing.T) { pasteBlock(t, false) })
}

func pasteBlock(t *testing.T, hasTools bool) {
	for _, tool := range []string{"buf", "grpcurl", "nc"} {
		testkit.Program(t, tool)
	}
	clone, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile("(?s)```bash\n(.*?)```").FindStringSubmatch(textOf(t, clone, "README.md"))
	if block == nil {
		t.Fatal("the README has no block of bash")
	}
	dir := t.TempDir()
	provideBuilds(t, block[1], dir)
	searchPath, prebuilt := provideTools(t)
	wantCompiled := len(tools)
	if hasTools {
		searchPath, wantCompiled = searchPath+":"+prebuilt, 0
	}

	grpc, text := testkit.FreePort(t), testkit.FreePort(t)
	script := strings.NewReplacer(
		"localhost:9190", grpc, "localhost:8988", text, "localhost 8988", strings.Replace(text, ":", " ", 1),
		"nc -w 2", "nc -w 10", // the gate keeps the machine busy
	).Replace(block[1])
	shell := exec.Command("bash", "-c", beforePasting+script+"wait\n")
	shell.Dir = dir
	shell.Env = append(os.Environ(), "CLONE="+clone, "PREBUILT="+prebuilt, "WHOLE_PATH="+os.Getenv("PATH"), "PATH="+searchPath)
	p := testkit.Start(t, shell)
	if code := p.Exit(); code != 0 {
		t.Fatalf("exit code %d", code)
	}

	if compiled := p.Count(`^compiled `); compiled != wantCompiled {
		t.Errorf("the block has compiled %d tools, want %d", compiled, wantCompiled)
	}
	if p.Count(`"text": "15"`) != 2 || p.Count(`"workerId": "one"`) != 1 || p.Count(`"workerId": "two"`) != 1 {
		t.Error("grpcurl did not get one result from each worker")
	}
	if p.Count(`^RESULT\|t1\|15\s*$`) != 1 {
		t.Error("the text client did not get its result")
	}
	ports := " grpc=" + grpc + " text-clients=" + text + "\n"
	if log := textOf(t, dir, "bin/balancer.log"); !strings.Contains(log, ports) {
		t.Errorf("the balancer must open only the block's two ports, since the demo may have the others:\n%s", log)
	}
	const generated = "gen/reparto/v1/task_grpc.pb.go"
	if textOf(t, dir, generated) != textOf(t, clone, generated) {
		t.Errorf("buf has written another %s", generated)
	}
}

// provideBuilds puts the project's programs that the block builds into dir/bin.
func provideBuilds(t *testing.T, block, dir string) {
	t.Helper()
	bin := filepath.Join(dir, "bin")
	if err := os.Mkdir(bin, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, command := range regexp.MustCompile(`(?m)^go build -o bin/ (.*)`).FindAllStringSubmatch(block, -1) {
		for name := range strings.FieldsSeq(command[1]) {
			program := binaries.Path(t, strings.TrimPrefix(name, "./cmd/"))
			if err := os.Symlink(program, filepath.Join(bin, path.Base(name))); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// provideTools returns a directory with the system's programs that the block needs, and one with its tools.
func provideTools(t *testing.T) (system, prebuilt string) {
	t.Helper()
	system, prebuilt = t.TempDir(), t.TempDir()
	for _, name := range []string{"cp", "grep", "nc", "sleep"} {
		if err := os.Symlink(testkit.Program(t, name), filepath.Join(system, name)); err != nil {
			t.Fatal(err)
		}
	}
	for name, script := range tools {
		// A child writes the file. If this process did, a parallel test's fork could keep it open, and so unable to run.
		write := exec.CommandContext(t.Context(), "sh", "-c", `cat >"$0" && chmod +x "$0"`, filepath.Join(prebuilt, name))
		write.Stdin = strings.NewReader("#!/bin/sh\n" + script + "\n")
		if err := write.Run(); err != nil {
			t.Fatal(err)
		}
	}
	return system, prebuilt
}

func textOf(t *testing.T, dir, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
