//go:build linux

package recipes

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

const backupPage = "operate/backup.md"

func TestBackup_OfARunningBalancer_RestoresThatMoment(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	b := s.serve("reparto-balancer")
	s.fill()
	s.run(s.recipe(backupPage, "store checkpoint"))
	s.run("reparto cancel waiting; reparto delete order-7; reparto enqueue --id later sum 1")

	trial := strings.ReplaceAll(s.recipe(backupPage, "import try"), "localhost:9091", testkit.FreePort(t))
	listing := s.run(trial)
	if !strings.Contains(listing, "waiting sum QUEUED") {
		t.Errorf("the trial of the backup prints %q", listing)
	}
	s.want("ls", "reparto-data tasks.backup")
	s.want(listIDs, "later refused waiting")

	s.stop(b)
	s.run(s.recipe(backupPage, "import reparto-data"))
	s.serve("reparto-balancer")
	s.wantFilled()
}

func TestBackup_OfAStoppedBalancer_OutlastsFailedBackups(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	b := s.serve("reparto-balancer")
	s.fill()
	s.stop(b)
	export := s.recipe(backupPage, "export reparto-data")
	s.run(export)

	b = s.serve("reparto-balancer")
	if s.start("set +e; "+export).Exit() == 0 {
		t.Error("the export of a directory in use has succeeded")
	}
	s.stop(b)
	checkpoint := "set +e; REPARTO_CONNECT_TIMEOUT=100ms; " + s.recipe(backupPage, "store checkpoint")
	if s.start(checkpoint).Exit() == 0 {
		t.Error("a checkpoint without a balancer has succeeded")
	}

	s.run(s.recipe(backupPage, "import reparto-data"))
	s.serve("reparto-balancer")
	s.wantFilled()
}

// Without a PATH, the first program of each block fails. The block must stop there, and leave the shell as it was.
func TestBackup_PastedBlockFails_StopsAndKeepsTheTerminal(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/" + backupPage)
	s := &shell{T: t, dir: t.TempDir()}
	s.check(err)
	blocks := 0
	for _, found := range code.FindAllStringSubmatch(string(page), -1) {
		if !strings.Contains(found[1], "set -eu") {
			continue
		}
		blocks++
		const terminal = "set +e; PATH=/nonexistent; command_not_found_handle() { echo failed >&3; return 1; }; exec 3>&1\n"
		s.want(terminal+found[1]+`false; echo "open $unset"`, "failed open")
	}
	if blocks == 0 {
		t.Error("the page has no block with set -eu")
	}
}

func TestRecovery_MissingMarker_KeepsAllTasks(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	b := s.serve("reparto-balancer")
	s.fill()
	s.stop(b)
	s.run("rm reparto-data/marker.manifest.*; ! reparto-balancer")

	s.serve(s.recipe("operate/storage.md", "touch copy"))
	s.wantFilled()
}

func TestRecovery_DamagedLog_KeepsTheEarlierWrites(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	b := s.serve("reparto-balancer")
	s.fill()
	s.run("reparto enqueue sum to-be-damaged; reparto enqueue sum later")
	b.Kill()
	segment := filepath.Join(s.dir, s.run("grep -l to-be-damaged reparto-data/*.seg"))
	content, err := os.ReadFile(segment)
	s.check(err)
	s.check(os.WriteFile(segment, bytes.ReplaceAll(content, []byte("to-be"), []byte("TO-BE")), 0o600))
	refused := s.start("reparto-balancer")
	place := refused.WaitLine(`the log is intact only up to byte (\d+) of (\d+\.seg)`)
	refused.Exit()

	fillIn := strings.NewReplacer("4711", place[1], "000007.seg", place[2]).Replace
	s.serve(fillIn(s.recipe("operate/storage.md", "truncate")))
	s.wantFilled()
}
