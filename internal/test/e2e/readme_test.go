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

// beforePasting prepares bash for the README's block. buf reads the clone, but writes into the test's directory, since
// other tests compile gen/ meanwhile. The tools come from the PATH, because compiling buf takes minutes.
const beforePasting = `set -e -o pipefail
go() { [ "$1" = build ]; }
buf() { (out=$PWD && cd "$CLONE" && command buf "$@" --output "$out"); }
`

func TestREADME_PastedBlock_GetsResultsFromBothWorkersAndStopsAll(t *testing.T) {
	testkit.Long(t)
	testkit.Unix(t, "bash")
	t.Parallel()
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
	provideBuilds(t, block[1], clone, dir)

	grpc, text := testkit.FreePort(t), testkit.FreePort(t)
	script := strings.NewReplacer(
		"localhost:9190", grpc, "localhost:8988", text, "localhost 8988", strings.Replace(text, ":", " ", 1),
		"nc -w 2", "nc -w 10", // the gate keeps the machine busy
	).Replace(block[1])
	shell := exec.Command("bash", "-c", beforePasting+script+"wait\n")
	shell.Dir, shell.Env = dir, append(os.Environ(), "CLONE="+clone)
	p := testkit.Start(t, shell)
	if code := p.Exit(); code != 0 {
		t.Fatalf("exit code %d", code)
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

// provideBuilds stands in for the block's go build commands. It puts the project's programs that they name into
// dir/bin, and checks that the other packages are pinned tools.
func provideBuilds(t *testing.T, block, clone, dir string) {
	t.Helper()
	bin := filepath.Join(dir, "bin")
	if err := os.Mkdir(bin, 0o700); err != nil {
		t.Fatal(err)
	}
	build := regexp.MustCompile(`(?m)^go build (?:-modfile=(\S+) )?-o bin/ (.*)`)
	for _, command := range build.FindAllStringSubmatch(strings.ReplaceAll(block, "\\\n", ""), -1) {
		modfile, packages := command[1], command[2]
		for name := range strings.FieldsSeq(packages) {
			if modfile == "" {
				program := binaries.Path(t, strings.TrimPrefix(name, "./cmd/"))
				if err := os.Symlink(program, filepath.Join(bin, path.Base(name))); err != nil {
					t.Fatal(err)
				}
			} else if !strings.Contains(textOf(t, clone, modfile), "\t"+name+"\n") {
				t.Errorf("%s is not a tool of %s", name, modfile)
			}
		}
	}
}

func textOf(t *testing.T, dir, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
