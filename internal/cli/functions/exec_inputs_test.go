//go:build unix

package functions

import (
	"os"
	"strings"
	"testing"

	"reparto/worker"
)

func TestExec_Inputs_AreFilesInTheirOrderUntilTheCommandEnds(t *testing.T) {
	h := Exec(`cd "$REPARTO_TASK_INPUTS" && pwd && echo * && cat *`, ExecOptions{})
	out, err := h(t.Context(), worker.Task{Inputs: []worker.Input{
		{ID: "z", Result: []byte("one\n")},
		{ID: "..", Failure: &worker.InputFailure{State: "FAILED", Reason: "TORN", Message: "the page is torn"}},
	}})
	dir, rest, _ := strings.Cut(string(out), "\n")
	if want := "00001-succeeded-z 00002-failed-..\none\nTORN: the page is torn\n"; err != nil || rest != want {
		t.Errorf("%q, %v; want %q", rest, err, want)
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("%s stays: %v", dir, err)
	}
}

func TestExec_InputIDWithASlash_WritesNoFile(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	_, err := Exec("true", ExecOptions{})(t.Context(), worker.Task{Inputs: []worker.Input{{ID: "/../../x"}}})
	if left, _ := os.ReadDir(os.TempDir()); err == nil || len(left) > 0 {
		t.Errorf("%v; files: %v", err, left)
	}
}

func TestExec_NoInputs_TheirPatternMatchesNothing(t *testing.T) {
	for _, c := range []struct{ tmp, want string }{{t.TempDir(), "directory\n"}, {"/no/such/directory", ""}} {
		t.Setenv("TMPDIR", c.tmp)
		h := Exec(`test -d "$REPARTO_TASK_INPUTS" && echo directory; ls -d "$REPARTO_TASK_INPUTS"/*; true`, ExecOptions{})
		if out, err := h(t.Context(), worker.Task{}); err != nil || string(out) != c.want {
			t.Errorf("with TMPDIR=%s: %q, %v; want %q", c.tmp, out, err, c.want)
		}
	}
}
