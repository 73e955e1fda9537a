package postgres

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
	"reparto/internal/store/storetest"
)

// forgedBalancer takes and gives back journals with the statements of an earlier release.
type forgedBalancer struct {
	name, build string
	holder      int64
	generation  int // 0: the release notes none
}

// holderPrefix begins the numbers of the processes of 0.10.0 and 0.11.0.
const holderPrefix = -0x52504d << 40

var (
	releaseSeven  = forgedBalancer{"seven", "v0.7.0", -0x1234_5678_9abc_def0, 0}
	releaseTen    = forgedBalancer{"ten", "v0.10.0", holderPrefix + 10, 0}
	releaseEleven = forgedBalancer{"eleven", "v0.11.0", holderPrefix + 11, 0}
	lastRelease   = forgedBalancer{"last", "embedded", 1234, oldestNeighbour}
)

func (f forgedBalancer) create() string {
	columns, values := "", ""
	if f.generation != 0 {
		columns, values = ", generation, generation_of", fmt.Sprintf(", %d, %d", f.generation, f.holder)
	}
	return fmt.Sprintf(`INSERT INTO reparto.journal (name, epoch, beat, holder, holder_name, address, build, since%[4]s)
VALUES ('%[1]s', 1, 1, %[2]d, '%[1]s', '', '%[3]s', now()%[5]s)`, f.name, f.holder, f.build, columns, values)
}

func (f forgedBalancer) adoptAll() string {
	adopt := fmt.Sprintf("UPDATE reparto.journal SET epoch = epoch + 1, holder = %d, holder_name = '%s', build = '%s'",
		f.holder, f.name, f.build)
	if f.generation != 0 {
		adopt += fmt.Sprintf(", generation = %d, generation_of = %d", f.generation, f.holder)
	}
	return adopt
}

func (f forgedBalancer) release() string {
	return fmt.Sprint("UPDATE reparto.journal SET holder = NULL WHERE holder = ", f.holder)
}

// connect takes the lock by which others see that the balancer is connected.
func (f forgedBalancer) connect(t *testing.T, url string) *pgx.Conn {
	t.Helper()
	conn := session(t, url)
	run(t, conn, fmt.Sprintf("SELECT pg_advisory_lock_shared(%d)", f.holder))
	return conn
}

func wantRefusal(t *testing.T, conn *pgx.Conn, statement string, generation int) {
	t.Helper()
	want := fmt.Sprintf("the tables need a balancer of 0.%d.0 or later", generation)
	if _, err := conn.Exec(t.Context(), statement); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%s: got %v, want %q", statement, err, want)
	}
}

func wantFloor(t *testing.T, s *Store, want int) {
	t.Helper()
	_, err := s.Beat(t.Context())
	check(t, err)
	stored := selectText(t, s.reads, "SELECT reads_from::text FROM reparto.meta")
	if s.Floor() != want || stored != fmt.Sprint(want) {
		t.Errorf("the floor is %d, and %s in the tables; want %d", s.Floor(), stored, want)
	}
}

func TestOpen_BalancerBelowTheFloorIsConnected_NamesItAndChangesNothing(t *testing.T) {
	t.Parallel()
	for _, old := range []forgedBalancer{releaseSeven, releaseTen} {
		url := ofVersion(t, 10)
		conn := old.connect(t, url)
		run(t, conn, old.adoptAll())

		_, err := Open(t.Context(), url, Options{Node: "new", Migrate: true})

		want := fmt.Sprintf("balancers older than 0.11.0 use the database: %s (%s)", old.name, old.build)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if got := ask(t, conn, "SELECT (version, holder) FROM reparto.meta, reparto.journal"); got != fmt.Sprintf("(10,%d)", old.holder) {
			t.Errorf("the version and the holder are %s", got)
		}
	}
}

func TestMigrate_BalancerBelowTheFloorIsCutOff_FencesIt(t *testing.T) {
	t.Parallel()
	for _, old := range []forgedBalancer{releaseSeven, releaseTen} {
		url := ofVersion(t, 10, storetest.New(storetest.Full("t", task.Queued)))
		conn := session(t, url)
		run(t, conn, old.adoptAll())
		mayWrite := "SELECT count(*) FROM reparto.journal WHERE epoch = " + ask(t, conn, "SELECT epoch FROM reparto.journal")

		_, err := Migrate(t.Context(), url, MigrateOptions{})
		check(t, err)

		if ask(t, conn, fmt.Sprint(mayWrite, " OR holder = ", old.holder)) != "0" {
			t.Errorf("%s still holds its journal", old.name)
		}
		wantRefusal(t, conn, old.adoptAll(), oldestNeighbour)
		wantRefusal(t, conn, old.create(), oldestNeighbour)
		s := open(t, url, old.name)
		storetest.Write(t, s, storetest.Later(storetest.Full("t", task.Succeeded), task.Queued))
		wantFloor(t, s, record.Generation)
	}
}

func TestFloor_ReleaseBeforeTheLastIsConnected_IsNamedAndKeptOutOnceItHasGone(t *testing.T) {
	t.Parallel()
	url := ofVersion(t, 10)
	old := releaseEleven.connect(t, url)
	run(t, old, releaseEleven.adoptAll())

	_, migrateErr := Migrate(t.Context(), url, MigrateOptions{})
	_, openErr := Open(t.Context(), url, Options{Node: "new", Migrate: true})

	want := fmt.Sprintf("balancers older than 0.%d.0 use the database: eleven (v0.11.0)", oldestNeighbour)
	for _, err := range []error{migrateErr, openErr} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	run(t, old, releaseEleven.adoptAll()) // it can still restart
	run(t, old, releaseEleven.release())
	_, err := Migrate(t.Context(), url, MigrateOptions{})
	check(t, err)
	wantRefusal(t, old, releaseEleven.create(), oldestNeighbour)
}

func TestOpen_TablesAreCompleteAndAnOlderBalancerIsConnected_NamesIt(t *testing.T) {
	t.Parallel()
	url := ofVersion(t, 10)
	_, err := Migrate(t.Context(), url, MigrateOptions{})
	check(t, err)
	old := releaseEleven.connect(t, url)
	run(t, old, "UPDATE reparto.meta SET reads_from = 11; "+releaseEleven.create()) // as the migration of 0.12.0 leaves it

	_, err = Open(t.Context(), url, Options{Node: "new"})

	if err == nil || !strings.Contains(err.Error(), "use the database: eleven") {
		t.Errorf("got %v", err)
	}
}

func TestFloor_LastReleaseLeaves_RisesAndKeepsItOut(t *testing.T) {
	t.Parallel()
	url := ofVersion(t, 11)
	old := lastRelease.connect(t, url)
	run(t, old, lastRelease.adoptAll())

	s := open(t, url, "new")
	wantFloor(t, s, oldestNeighbour)
	closeStore(t, s)
	run(t, old, lastRelease.adoptAll())
	s = open(t, url, "new")
	wantFloor(t, s, oldestNeighbour)

	run(t, old, lastRelease.release())
	wantFloor(t, s, record.Generation)
	wantRefusal(t, old, lastRelease.create(), record.Generation)
	wantRefusal(t, old, lastRelease.adoptAll(), record.Generation)
}

func TestFloor_LastReleaseIsKilled_RisesAfterTheAdoption(t *testing.T) {
	t.Parallel()
	url := ofVersion(t, 11)
	execute(t, url, lastRelease.adoptAll())
	s := open(t, url, "new")
	wantFloor(t, s, oldestNeighbour)

	journals, err := s.Beat(t.Context())
	check(t, err)
	if adopted, err := s.Adopt(t.Context(), journals[0]); !adopted {
		t.Fatalf("the journal was not adopted: %v", err)
	}
	wantFloor(t, s, record.Generation)
}

func TestFloor_LastReleaseIsJustTakingAJournal_DoesNotRise(t *testing.T) {
	t.Parallel()
	url := ofVersion(t, 10)
	_, err := Migrate(t.Context(), url, MigrateOptions{})
	check(t, err)
	old := lastRelease.connect(t, url)
	run(t, old, "BEGIN; "+lastRelease.create())

	s := open(t, url, "new")
	wantFloor(t, s, oldestNeighbour)
	run(t, old, "COMMIT")
	wantFloor(t, s, oldestNeighbour)
}

func TestOpen_NoOlderBalancer_HasItsOwnFloorBeforeTheFirstBeat(t *testing.T) {
	t.Parallel()
	if floor := open(t, ofVersion(t, 10), "new").Floor(); floor != record.Generation {
		t.Errorf("the floor is %d", floor)
	}
}
