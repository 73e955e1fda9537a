package testkit

import (
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// Binaries builds programs of this module for the tests of one package. TestMain must
// call Remove after the tests.
type Binaries struct {
	Programs []string // folders in cmd/; "..." is all of them

	once sync.Once
	dir  string
	err  error
	log  []byte
}

// Path returns the path of a program. The first call builds all of them.
func (b *Binaries) Path(t testing.TB, program string) string {
	t.Helper()
	b.once.Do(b.build)
	if b.err != nil {
		t.Fatalf("build %q: %v\n%s", b.Programs, b.err, b.log)
	}
	return filepath.Join(b.dir, program)
}

func (b *Binaries) build() {
	if b.dir, b.err = os.MkdirTemp("", "reparto-test-"); b.err != nil {
		return
	}
	// Without debug information, linking takes half the time.
	args := []string{"build", "-ldflags=-s -w", "-o", b.dir + string(filepath.Separator)}
	for _, p := range b.Programs {
		args = append(args, "reparto/cmd/"+p)
	}
	b.log, b.err = exec.Command("go", args...).CombinedOutput()
}

// Remove deletes the programs.
func (b *Binaries) Remove() {
	if b.dir != "" {
		_ = os.RemoveAll(b.dir) // it is in the system's directory for temporary files
	}
}
