package functions

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestExec_NoShell_NamesTheFileAndTheRemedy(t *testing.T) {
	if err := CheckShell(); err != nil {
		t.Fatalf("with a shell: %v", err)
	}
	defer func(usual string) { shellProgram = usual }(shellProgram)
	shellProgram = filepath.Join(t.TempDir(), "sh")
	_, failed := ExecOptions{}.executeGroup(t.Context(), "true", nil, nil, nil, nil) // a supervisor would have its shell
	for _, err := range []error{CheckShell(), notStarted(t.Context(), failed)} {
		if err == nil || !strings.Contains(err.Error(), shellProgram+" is missing: copy the worker into an image") {
			t.Errorf("got %v", err)
		}
	}
}
