package testkit

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"reparto/internal/test/testkit/kept"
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

// inReparto are the programs that cmd/reparto holds. As in a release, they are further names of that one file.
var inReparto = []string{"adapter", "amqp", "balancer", "client", "outbox"}

// Path returns the path of a program. The first call builds all of them.
func (b *Binaries) Path(t testing.TB, program string) string {
	t.Helper()
	b.once.Do(b.build)
	if b.err != nil {
		t.Fatalf("build %q: %v\n%s", b.Programs, b.err, b.log)
	}
	return filepath.Join(b.dir, program+exe)
}

func (b *Binaries) build() {
	if b.dir, b.err = os.MkdirTemp("", "reparto-test-"); b.err != nil {
		return
	}
	programs := b.Programs
	if slices.Contains(programs, "...") {
		var names []byte
		if names, b.err = exec.Command("go", "list", "-find", "-f", `{{if eq .Name "main"}}{{.ImportPath}}{{end}}`, "reparto/cmd/...").Output(); b.err != nil {
			return
		}
		programs = strings.Fields(strings.ReplaceAll(string(names), "reparto/cmd/", ""))
	}
	var links, files []string
	for _, p := range programs {
		if slices.Contains(inReparto, p) {
			links, p = append(links, p), "reparto"
		}
		if !slices.Contains(files, p) {
			files = append(files, p)
		}
	}
	args := []string{"build", "-buildvcs=false", "-ldflags=-s -w", "-o", b.dir}
	for _, p := range files {
		kept.Get(filepath.Join(b.dir, p+exe)) // go build links it again only if it is out of date
		args = append(args, "reparto/cmd/"+p)
	}
	if b.log, b.err = exec.Command("go", args...).CombinedOutput(); b.err != nil {
		return
	}
	for _, p := range files {
		kept.Put(filepath.Join(b.dir, p+exe))
	}
	for _, p := range links {
		b.err = errors.Join(b.err, os.Link(filepath.Join(b.dir, "reparto"+exe), filepath.Join(b.dir, p+exe)))
	}
}

// Remove deletes the programs.
func (b *Binaries) Remove() {
	if b.dir != "" {
		_ = os.RemoveAll(b.dir) // it is in the system's directory for temporary files
	}
}
