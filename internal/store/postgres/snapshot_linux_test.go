package postgres

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// dumped is a store whose database is being dumped: an old snapshot keeps every version of every row.
type dumped struct {
	*Store
	t        *testing.T
	url      string
	observer *pgx.Conn
}

func openDumped(t *testing.T, server *servers.Postgres) *dumped {
	t.Helper()
	url := server.Database(t)
	d := &dumped{Store: open(t, url, "a"), t: t, url: url, observer: session(t, url)}
	d.exec("CREATE EXTENSION pg_stat_statements; SET pg_stat_statements.track = 'none'")
	run(t, session(t, url), "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM reparto.task")
	return d
}

func (d *dumped) exec(sql string) {
	d.t.Helper()
	run(d.t, d.observer, sql)
}

// blocks returns how many blocks the statements of the store touch in f.
func (d *dumped) blocks(f func()) int {
	d.t.Helper()
	d.exec("SELECT pg_stat_statements_reset()")
	f()
	sum := ask(d.t, d.observer, `SELECT sum(shared_blks_hit + shared_blks_read) FROM pg_stat_statements
JOIN pg_database d ON d.oid = dbid WHERE datname = current_database()`)
	n, err := strconv.Atoi(sum)
	check(d.t, err)
	return n
}

func (d *dumped) passMessage(int) {
	check(d.t, d.Send(d.t.Context(), []task.Message{{Journal: d.own, Body: []byte("new")}}))
	check(d.t, d.Done(d.t.Context(), wantMessages(d.t, d.Store, "new")))
}

func (d *dumped) sweepMail(int) { check(d.t, d.deleteStrayMail(d.t.Context())) }

func (d *dumped) leaveDeadMail() {
	d.exec(fmt.Sprintf(`INSERT INTO reparto.mail (journal, kind, body)
SELECT %d, 0, repeat('m', 500)::bytea FROM generate_series(1, 5000); DELETE FROM reparto.mail`, d.own))
}

func (d *dumped) beatForHours() {
	d.exec("DO $$ BEGIN FOR i IN 1 .. 3000 LOOP UPDATE reparto.journal SET beat = beat + 1; END LOOP; END $$")
}

func (d *dumped) writeCold(n int) {
	storetest.Write(d.t, d, storetest.Cold(fmt.Sprint("t", n), storetest.QueueShelf, n%100+1))
}

func (d *dumped) saveStep(n int) {
	r := storetest.Noted("run", task.Running)
	r.Seq = uint64(n) // the record changes with each step
	c := storetest.Later(r, task.Running)
	c.New = n == 0
	storetest.Write(d.t, d, storetest.WithNotes(c, fmt.Sprintf("s%05d", n), "result"))
}

func TestStore_OldSnapshot_LaterCallsCostNoMore(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := countingServer(t, "ALTER SYSTEM SET autovacuum = off")
	for name, c := range map[string]struct {
		call func(d *dumped, n int)
		age  func(*dumped) // nil: many more calls
	}{
		"mail":             {(*dumped).passMessage, (*dumped).leaveDeadMail},
		"mail after beats": {(*dumped).passMessage, (*dumped).beatForHours},
		"stray mail":       {(*dumped).sweepMail, (*dumped).leaveDeadMail},
		"fence":            {(*dumped).writeCold, (*dumped).beatForHours},
		"cold tasks":       {(*dumped).writeCold, nil},
		"steps":            {(*dumped).saveStep, nil},
	} {
		t.Run(name, func(t *testing.T) {
			d, n := openDumped(t, server), 0
			calls := func(count int) func() {
				return func() {
					for end := n + count; n < end; n++ {
						c.call(d, n)
					}
				}
			}
			measure := func() int {
				// Each settlePause, one write settles the counts of all writes since. It must not be among the 20.
				d.settled = time.Now().Add(time.Hour)
				defer func() { d.settled = time.Time{} }()
				return d.blocks(calls(20))
			}
			d.passMessage(0) // an empty index costs less than any other
			calls(300)()
			first := measure()
			if c.age == nil {
				calls(3000)()
			} else {
				c.age(d)
				calls(1)() // it may step over what has come since the last one
			}
			const spare = 12 // for each call, since the indexes get another level
			if later := measure(); later > first+20*spare {
				t.Errorf("20 calls touch %d blocks at first, and %d later", first, later)
			}
		})
	}
}

func TestMaintenance_OldSnapshot_CostGrowsLikeTheRows(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := countingServer(t, "ALTER SYSTEM SET autovacuum = off")
	for table, c := range map[string]struct {
		values string
		job    func(*dumped) error
	}{
		"outcome": {
			`(id, journal, function, owner, state, forget_at, drop_on, record, enqueued, finished)
SELECT n, 1, 'f', '', 4, now() - random() * interval '1 hour', 'infinity', '\x00', 0, 0`,
			func(d *dumped) error { return d.deleteOutcomes(d.t.Context()) },
		},
		"edge": {
			"SELECT n, 0, 'gone', now() - random() * interval '1 hour'",
			func(d *dumped) error { return d.sweepEdges(d.t.Context()) },
		},
		"note": {
			"SELECT n % 3, md5(n::text), 'body'",
			func(d *dumped) error { return d.sweepNotes(d.t.Context()) },
		},
	} {
		t.Run(table, func(t *testing.T) {
			var each []int
			for _, rows := range []int{4000, 60_000} {
				d := openDumped(t, server)
				d.exec("SELECT setseed(0)")
				d.exec(fmt.Sprintf("INSERT INTO reparto.%s %s FROM generate_series(1, %d) n", table, c.values, rows))
				each = append(each, 100*d.blocks(func() { check(t, c.job(d)) })/rows)
				if left := ask(t, d.observer, "SELECT count(*) FROM reparto."+table); left != "0" {
					t.Errorf("%s of %d rows are left", left, rows)
				}
			}
			const spare = 4 // for each row, since the indexes get another level
			if t.Log("blocks for 100 rows:", each); each[1] > each[0]+100*spare {
				t.Errorf("100 rows cost %d blocks among few, and %d among many", each[0], each[1])
			}
		})
	}
}
