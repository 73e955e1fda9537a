//go:build linux

package recipes

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

const (
	upgradeSteps  = "operate/upgrading.md#Upgrading"
	returnSteps   = "operate/upgrading.md#Return to an older release"
	olderReleases = "operate/older-releases.md"

	// thirdRelease is the commit of 0.3.0. It is the newest release that is too old to open the data directories of the
	// current code.
	thirdRelease = "598de77a"
)

func (s *shell) lastRelease() string {
	list, err := os.ReadFile("../../../.ci/releases")
	s.check(err)
	commits := regexp.MustCompile(`(?m)^\w+`).FindAllString(string(list), -1)
	return commits[len(commits)-1]
}

// installRelease installs the programs of a released commit. It skips the test if the built releases are not available.
func (s *shell) installRelease(commit string) {
	s.Helper()
	dir := os.Getenv("REPARTO_TEST_RELEASES")
	if dir == "" {
		testkit.Missing(s, "releases", errors.New("REPARTO_TEST_RELEASES is not set: run .ci/long or .ci/scale"))
	}
	s.install(filepath.Join(dir, commit))
}

// wantRefusal checks that a balancer exits because its store is too new.
func (s *shell) wantRefusal(balancer, message string) {
	s.Helper()
	p := s.start(balancer)
	if p.Exit() != 1 || !strings.Contains(p.Output(), message) {
		s.Fatalf("%s does not exit with %q", balancer, message)
	}
}

// wantResult runs a worker until the task with this ID has ended, and checks the task's result.
func (s *shell) wantResult(id, want string) {
	s.Helper()
	worker := s.start("exec reparto-worker")
	s.want("reparto wait "+id, want)
	s.stop(worker)
}

func TestReturn_LastReleaseWithADirectory_OpensItAndTheBackup(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	s.installRelease(s.lastRelease())
	b := s.serve("reparto-balancer")
	s.fill()
	s.run(s.recipe(backupPage, "store checkpoint"))
	s.stop(b)

	s.installToday()
	b = s.serve("reparto-balancer")
	s.wantFilled()
	s.run("reparto enqueue --id later sum 3,4")
	s.stop(b)

	s.installRelease(s.lastRelease())
	// This downgrade works because the storage format has not changed since the last release. Once the format changes,
	// make this test expect the old balancer to refuse the directory.
	b = s.serve("reparto-balancer")
	s.want(listIDs, "later order-7 refused waiting")
	s.wantResult("later", "7")
	s.stop(b)

	s.run(s.recipe(backupPage, "import reparto-data"))
	s.serve("reparto-balancer")
	s.wantFilled()
}

func TestReturn_LastReleaseOnPostgres_KeepsTasksAndOutboxRows(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	s.installRelease(s.lastRelease())
	s.usePostgres()
	enqueueRow := func(id string) {
		s.run(psql("reparto", `SELECT reparto_outbox.enqueue('echo', 'row', '{"task_id":"`+id+`"}')`))
	}
	installOutbox := s.recipe(upgradeSteps, "reparto-outbox") + " postgres:///reparto"
	b := s.serve(onPostgres)
	s.fill()
	s.run(installOutbox)
	enqueueRow("row-before")
	s.run(s.recipe("operate/postgres.md", "pg_dump"))
	s.stop(b)

	s.installToday()
	b = s.serve(onPostgres)
	s.run(s.recipe(olderReleases, "--drop-older-indexes"))
	s.run(installOutbox)
	s.wantFilled()
	s.run("reparto enqueue --id later sum 3,4")
	enqueueRow("row-later")
	s.run(s.recipe(returnSteps, "reparto store") + " postgres:///reparto")
	s.stop(b)

	s.installRelease(s.lastRelease())
	b = s.serve(onPostgres)
	s.start(s.recipe(olderReleases+"#Return to an older release", "reparto-outbox") + " postgres:///reparto")
	s.await(listIDs, "later order-7 refused row-before row-later waiting")
	s.wantResult("later", "7")
	s.stop(b)

	s.serve(s.recipe("operate/postgres.md", "pg_restore"))
	s.wantFilled()
}

func TestReturn_DirectoryOfANewerFormat_NeedsTheBackupAndTheOlderImport(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	s := newShell(t)
	s.installRelease(thirdRelease)
	b := s.serve("reparto-balancer")
	s.run("reparto enqueue --id before sum 1,2")
	s.run(s.recipe(backupPage, "store checkpoint"))
	s.stop(b)

	s.installToday()
	b = s.serve("reparto-balancer")
	s.run("reparto cancel before; reparto enqueue --id later sum 3,4")
	s.stop(b)
	s.run("reparto store import by-newer < tasks.backup")

	s.installRelease(thirdRelease)
	s.wantRefusal("reparto-balancer", "format")
	s.wantRefusal("reparto-balancer --store file:by-newer", "format")
	s.run(s.recipe(backupPage, "import reparto-data"))
	b = s.serve("reparto-balancer")
	s.want(listIDs, "before")
	s.wantResult("before", "3")
	s.stop(b)

	s.installToday()
	s.serve("reparto-balancer --store file:reparto-data.old")
	s.want(listIDs, "before later")
}

func TestReturn_UnreadableTasksOnPostgres_NeedsTheirDeletionAndAMigration(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	s := newShell(t)
	s.installRelease(thirdRelease)
	s.usePostgres()
	b := s.serve(onPostgres)
	s.run("reparto enqueue --id before sum 1,2")
	s.stop(b)
	migrate := s.recipe(returnSteps, "reparto store") + " postgres:///reparto"
	wantOlderRefused := func() {
		t.Helper()
		s.installRelease(thirdRelease)
		s.wantRefusal(onPostgres+" --node older --grpc 127.0.0.1:0", s.recipe(returnSteps, "newer"))
		s.installToday()
	}

	s.installToday()
	b = s.serve(onPostgres)
	s.run(s.recipe(olderReleases, "--drop-older-indexes"))
	indexes := psql("reparto", "SELECT indexname FROM pg_indexes WHERE tablename = 'task' ORDER BY 1")
	withoutOlder := s.run(indexes)
	s.run("reparto enqueue --id later sum 3,4; reparto enqueue --manual --id order-7 ask question")
	s.run(migrate)
	if s.run(indexes) == withoutOlder {
		t.Error("the older indexes were not restored")
	}
	wantOlderRefused()

	s.run("reparto cancel order-7; " + migrate)
	wantOlderRefused()
	s.run(s.recipe("operate/history.md", "reparto delete"))
	wantOlderRefused()
	s.run(migrate)
	s.stop(b)

	s.installRelease(thirdRelease)
	s.serve(onPostgres)
	s.want(listIDs, "before later")
	s.wantResult("later", "7")
}
