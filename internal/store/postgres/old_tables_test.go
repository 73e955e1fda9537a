package postgres

import (
	"bytes"
	"fmt"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit/servers"
)

// ofVersion returns a database with tables of an earlier version, and no balancer. They have the failed task "failed",
// and the result of the changes in those columns that the version has.
func ofVersion(t *testing.T, version int, changes ...task.Change) (url string) {
	t.Helper()
	today := database(t)
	s := open(t, today, "old")
	storetest.Write(t, s, storetest.New(storetest.Full("failed", task.Failed)))
	for _, c := range changes {
		storetest.Write(t, s, c)
	}
	closeStore(t, s)

	url = servers.SharedPostgres(t).Database(t)
	from, to := session(t, today), session(t, url)
	_, _, err := takeSteps(t.Context(), to, DefaultCluster, steps[:version], "")
	check(t, err)
	partitions, err := readPartitionWork(t.Context(), to, 0)
	check(t, err)
	execute(t, url, partitions.Create...)
	for _, table := range []string{"reparto.journal", "reparto.task", "reparto.outcome", "reparto.note"} {
		columns := ask(t, to, `SELECT string_agg(attname, ', ') FROM pg_attribute
WHERE attrelid = to_regclass('`+table+`') AND attnum > 0 AND NOT attisdropped AND attname <> 'counted'`)
		if columns == "" {
			continue
		}
		var rows bytes.Buffer
		_, err := from.PgConn().CopyTo(t.Context(), &rows, fmt.Sprintf("COPY (SELECT %s FROM %s) TO STDOUT", columns, table))
		check(t, err)
		_, err = to.PgConn().CopyFrom(t.Context(), &rows, fmt.Sprintf("COPY %s (%s) FROM STDIN", table, columns))
		check(t, err)
	}
	return url
}

func asNew(records []*task.Record) (changes []task.Change) {
	for _, r := range records {
		changes = append(changes, storetest.New(r))
	}
	return changes
}

// writeBeside adds the outcome "meanwhile" to tables of any version, and fails if a migration holds that up.
func writeBeside(t *testing.T, url string) {
	t.Helper()
	execute(t, url, "SET lock_timeout = '20s'",
		`INSERT INTO reparto.outcome (id, journal, function, owner, state, forget_at, drop_on, record)
SELECT 'meanwhile', journal, function, owner, state, forget_at, drop_on, record FROM reparto.outcome WHERE id = 'failed'`)
}
