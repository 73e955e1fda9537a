package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// cgroup is a control group that limits the memory of its processes.
type cgroup struct {
	dir  string
	peak string // the file with the highest memory usage
}

// newCgroup creates a control group with this memory limit and no swap. It skips the
// test if it has no permission.
func newCgroup(t *testing.T, bytes int) *cgroup {
	t.Helper()
	name := fmt.Sprintf("reparto-e2e-%d", os.Getpid())
	limit := strconv.Itoa(bytes)
	versions := []struct {
		root, peak string
		limits     [][2]string // files and values; only the first file must exist
	}{
		{"/sys/fs/cgroup", "memory.peak", [][2]string{{"memory.max", limit}, {"memory.swap.max", "0"}}},
		{"/sys/fs/cgroup/memory", "memory.max_usage_in_bytes", [][2]string{{"memory.limit_in_bytes", limit}, {"memory.swappiness", "0"}}},
	}
	var problems []string
	for _, v := range versions {
		g := &cgroup{dir: filepath.Join(v.root, name), peak: v.peak}
		err := os.Mkdir(g.dir, 0o755)
		if err == nil {
			if err = write(g.dir, v.limits[0]); err == nil {
				_ = write(g.dir, v.limits[1]) // a machine without swap may lack this file
				t.Cleanup(func() {
					if err := os.Remove(g.dir); err != nil {
						t.Error(err)
					}
				})
				return g
			}
			_ = os.Remove(g.dir)
		}
		problems = append(problems, err.Error())
	}
	t.Skipf("SKIPPED: no control group with a memory limit can be made here: %s", strings.Join(problems, "; "))
	return nil
}

// write writes to an existing file of the kernel. It does not create a missing file.
func write(dir string, file [2]string) error {
	f, err := os.OpenFile(filepath.Join(dir, file[0]), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.WriteString(file[1])
	return err
}

// command returns a command line that runs a program inside the group from its first
// instruction.
func (g *cgroup) command(program string, args ...string) []string {
	const enter = `echo $$ > "$1/cgroup.procs" && shift && exec "$@"`
	return append([]string{"/bin/sh", "-c", enter, "sh", g.dir, program}, args...)
}

// most returns the highest memory usage so far, in MiB, as text.
func (g *cgroup) most() string {
	raw, err := os.ReadFile(filepath.Join(g.dir, g.peak))
	if err != nil {
		return err.Error()
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(raw)))
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d MiB", n>>20)
}
