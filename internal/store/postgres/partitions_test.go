package postgres

import (
	"fmt"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

// noteReads makes each transaction that changes a table note how many outcomes it has read, if writes wait for it.
const noteReads = `CREATE TABLE public.reads (n bigint);
CREATE FUNCTION public.note_reads() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
	INSERT INTO public.reads SELECT sum(pg_stat_get_xact_tuples_returned(oid)) FROM pg_class WHERE relname ~ '^outcome_'
	HAVING EXISTS (SELECT FROM pg_locks WHERE pid = pg_backend_pid() AND mode = 'AccessExclusiveLock'
		AND relation = 'reparto.outcome_rest'::regclass);
END $$;
CREATE EVENT TRIGGER note_reads ON ddl_command_end EXECUTE FUNCTION public.note_reads()`

func TestPartition_ManyOutcomesWithoutADay_NoneIsReadWhileWritesWait(t *testing.T) {
	t.Parallel()
	url := database(t)
	s, conn := open(t, url, "a"), session(t, url)
	run(t, conn, `INSERT INTO reparto.outcome
	(id, journal, function, owner, state, forget_at, drop_on, record, enqueued, finished)
SELECT generate_series(1, 1000), 1, 'f', '', 4, 'infinity', 'infinity', '\x00', 0, 0`)
	run(t, conn, noteReads)
	check(t, s.partition(t.Context(), 1))
	if most := ask(t, conn, "SELECT max(n) FROM public.reads"); most != "0" {
		t.Errorf("%q rows were read under the lock", most)
	}
}

const isSealed = "SELECT convalidated FROM pg_constraint WHERE conname = '" + restConstraint + "'"

func TestOpen_LargeDefaultPartitionOfVersionSix_GetsItsConstraintBesideTheWrites(t *testing.T) {
	t.Parallel()
	url := ofVersion(t, 6)
	conn := session(t, url)
	run(t, conn, `INSERT INTO reparto.outcome (id, journal, function, owner, state, forget_at, drop_on, record)
VALUES ('early', 1, 'f', '', 4, now() + interval '20 days', current_date + 20, 'r')`)
	_, err := Migrate(t.Context(), url, MigrateOptions{})
	check(t, err)
	if ask(t, conn, isSealed) != "" {
		t.Error("a migration has added the constraint, which a subscriber must not have")
	}
	run(t, conn, "UPDATE pg_class SET relpages = 1000000 WHERE relname = 'outcome_rest'")
	s := open(t, url, "new")
	testkit.Eventually(t, "the constraint is valid", func() bool { return ask(t, conn, isSealed) == "true" })
	if day := ask(t, conn, "SELECT drop_on FROM reparto.outcome WHERE id = 'early'"); day != "infinity" {
		t.Errorf("the early outcome has the day %q", day)
	}
	storetest.Write(t, s, storetest.New(storetest.Full("later", task.Succeeded)))
}

func TestPartition_NeededOutcomesInManyRanges_AreAllKept(t *testing.T) {
	t.Parallel()
	url := database(t)
	s, conn := open(t, url, "a"), session(t, url)
	storetest.Write(t, s, storetest.New(storetest.Small("waits", task.Scheduled)))
	run(t, conn, fmt.Sprintf(`INSERT INTO reparto.outcome
	(id, journal, function, owner, state, forget_at, drop_on, record, enqueued, finished)
SELECT to_char(n, 'FM00000'), 1, 'f', '', 4, now(), reparto.drop_on(now()), '\x00', 0, 0
FROM generate_series(1, %[1]d + 2) n;
INSERT INTO reparto.edge
SELECT 'waits', n, to_char(n, 'FM00000') FROM unnest(ARRAY[1, %[1]d, %[1]d + 1]) n`, rangeRows))
	check(t, s.partition(t.Context(), 2))
	kept := ask(t, conn, "SELECT string_agg(id, ' ' ORDER BY id) FROM reparto.outcome")
	if want := fmt.Sprintf("00001 %05d %05d", rangeRows, rangeRows+1); kept != want {
		t.Errorf("%.100s are kept, want %s", kept, want)
	}
}

func TestOpen_AnotherSessionBuildsIndexes_LocksNoPartition(t *testing.T) {
	t.Parallel()
	url := database(t)
	conn := session(t, url)
	run(t, conn, "ALTER TABLE reparto.outcome_rest DROP CONSTRAINT "+restConstraint)
	var s *Store
	check(t, whileIndexing(t.Context(), conn, func() error {
		s = open(t, url, "a")
		return nil
	}))
	if ask(t, conn, isSealed) != "" {
		t.Error("a partition was changed beside the build, which can deadlock")
	}
	check(t, s.partition(t.Context(), 0))
	if ask(t, conn, isSealed) != "true" {
		t.Error("the partitions are not maintained after the build")
	}
}
