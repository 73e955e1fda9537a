package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

// saveQuickstart writes the files of the manual's page into a directory beside a link to the clone, with replacements.
func saveQuickstart(t *testing.T, changes *strings.Replacer) (project, page string) {
	t.Helper()
	text, err := os.ReadFile("../../../docs/start/plain-grpc.md")
	if err != nil {
		t.Fatal(err)
	}
	project = filepath.Join(t.TempDir(), "project")
	clone := filepath.Join(project, "../reparto")
	if err := os.CopyFS(filepath.Join(clone, "proto"), os.DirFS("../../../proto")); err != nil {
		t.Fatal(err)
	}
	settings, _ := os.ReadFile("../../../buf.yaml")
	files := map[string]string{filepath.Join(clone, "buf.yaml"): string(settings)}
	for _, block := range regexp.MustCompile("(?s)```\\w+\n# (\\S+)\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		files[filepath.Join(project, block[1])] = changes.Replace(block[2])
	}
	_ = os.Mkdir(project, 0o700) // writing shows a failure
	for path, content := range files {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return project, string(text)
}

func TestQuickstart_TaskOutlastsThreeHeartbeats_RunsOnce(t *testing.T) {
	t.Parallel()
	interpreter := needPython(t)
	buf := testkit.Program(t, "buf")
	b := startBalancer(t, "--heartbeat", "100ms")
	const slowly = `print("begins", flush=True); time.sleep(1); result.result =`
	project, page := saveQuickstart(t, strings.NewReplacer("localhost:9090", b.address, "result.result =", slowly))
	inProject := func(program string, args ...string) *exec.Cmd {
		cmd := exec.Command(program, args...)
		cmd.Dir = project
		return cmd
	}
	generate := strings.Fields(regexp.MustCompile(`(?m)^buf .*`).FindString(page))
	if out, code := run(t, inProject(buf, generate[1:]...)); code != 0 {
		t.Fatalf("%v: %s", generate, out)
	}
	worker := testkit.Start(t, inProject(interpreter, "worker.py"))

	out, code := run(t, inProject(interpreter, "client.py"))

	if strings.TrimSpace(out) != "HELLO" || code != 0 || strings.Count(worker.Stdout(), "begins") != 1 {
		t.Errorf("the client has ended with %d and %q; the worker has printed %q", code, out, worker.Output())
	}
	if out, _ := run(t, inProject(interpreter, "job.py")); strings.TrimSpace(out) != "LATER" {
		t.Errorf("the job's program has printed %q", out)
	}
}
