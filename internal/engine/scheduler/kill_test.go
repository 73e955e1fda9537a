//go:build unix

package scheduler

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/file"
	"reparto/internal/test/testkit"
)

// The test passes these flags to its child processes.
var (
	childStore = flag.String("child.store", "", "the data directory")
	childNow   = flag.Int64("child.now", 0, "the wall clock, in seconds since 1970")
	childAfter = flag.Bool("child.after", false, "die after the first write, not before it")
)

// fatal is a store that sends its process SIGKILL just before or just after the first write.
type fatal struct {
	dispatch.Store
	after bool
}

func (s fatal) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	if len(changes) == 0 {
		return nil, nil
	}
	if s.after {
		must(s.Store.Write(ctx, changes))
	}
	must(0, syscall.Kill(os.Getpid(), syscall.SIGKILL))
	select {}
}

// Here each balancer is a process with a real data directory. -disk-days 365 runs the whole year.
func TestStep_SIGKILLAtEveryWrite_EnqueuesEachTickOnce(t *testing.T) {
	testkit.Long(t)
	open := func(dir string) *file.Store { return must(file.Open(t.Context(), dir, file.Options{})) }
	if *childStore != "" {
		store := open(*childStore)
		stepOnce(t, fatal{store, *childAfter}, time.Unix(*childNow, 0))
		must(0, store.Close())
		return
	}
	dir := t.TempDir()
	store := open(dir)
	defer func() { must(0, store.Close()) }()
	killAtEveryWrite(t, *diskDays, store, func(now time.Time, after bool) (dispatch.Store, bool) {
		must(0, store.Close())
		child := exec.CommandContext(t.Context(), must(os.Executable()), "-test.run=^"+t.Name()+"$",
			"-child.store="+dir, fmt.Sprint("-child.now=", now.Unix()), fmt.Sprint("-child.after=", after))
		out, err := child.CombinedOutput()
		store = open(dir)
		killed := child.ProcessState != nil && child.ProcessState.Sys().(syscall.WaitStatus).Signal() == syscall.SIGKILL
		if err != nil && !killed {
			t.Fatalf("%v\n%s", err, out)
		}
		return store, killed
	})
}
