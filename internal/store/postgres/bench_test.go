package postgres

import (
	"context"
	"slices"
	"testing"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// The benchmarks compare the Store with a bare program that runs the same statements on
// tables of the same kind, without a fence, verdicts and so on. They take turns, so that
// both meet the same disturbances. The server waits for its disk.

// comparison is the cost of something in the Store and in the bare program.
type comparison struct {
	pids              []uint32 // sessions of both
	inStore, inBare   []time.Duration
	cpuStore, cpuBare time.Duration
}

// measure calls f and adds its cost.
func (c *comparison) measure(b *testing.B, bare bool, f func()) {
	b.Helper()
	cpu, began := c.cpu(b), time.Now()
	f()
	took := time.Since(began)
	cpu = c.cpu(b) - cpu
	if bare {
		c.inBare, c.cpuBare = append(c.inBare, took), c.cpuBare+cpu
	} else {
		c.inStore, c.cpuStore = append(c.inStore, took), c.cpuStore+cpu
	}
}

// report reports the median rates, "ratio" of these, and "cpu-ratio" of the processor time.
// Above 1, the Store is better.
func (c *comparison) report(b *testing.B, tasks int) {
	c.reportRates(b, tasks)
	b.ReportMetric(c.cpuBare.Seconds()/c.cpuStore.Seconds(), "cpu-ratio")
}

// median returns the median in seconds.
func median(all []time.Duration) float64 {
	slices.Sort(all)
	return all[len(all)/2].Seconds()
}

func (c *comparison) reportRates(b *testing.B, tasks int) {
	b.ReportMetric(float64(tasks)/median(c.inStore), "tasks/s")
	b.ReportMetric(float64(tasks)/median(c.inBare), "bare-tasks/s")
	b.ReportMetric(median(c.inBare)/median(c.inStore), "ratio")
	b.ReportMetric(0, "ns/op")
}

// BenchmarkSnapshot is the life of tasks while another session holds a snapshot, which
// prevents vacuum, compared with that in a database without one. Run it for a minute.
func BenchmarkSnapshot(b *testing.B) {
	const group = 256
	server := servers.NewPostgres(b)
	var stores [2]*Store
	for i := range stores {
		url := server.Database(b)
		stores[i] = open(b, url, "a")
		if i > 0 {
			continue
		}
		conn, err := pgx.Connect(b.Context(), url)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = conn.Close(context.WithoutCancel(b.Context())) })
		if _, err := conn.Exec(b.Context(), "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM reparto.task"); err != nil {
			b.Fatal(err)
		}
	}
	execute(b, server.URL("postgres"), "ALTER SYSTEM SET fsync = on", "SELECT pg_reload_conf()")
	c := &comparison{pids: []uint32{writerOf(b, stores[0]), writerOf(b, stores[1])}}
	for b.Loop() {
		for i, s := range stores {
			changes := newTasks(group)
			ends := outcomesOf(changes)
			c.measure(b, i == 1, func() {
				storetest.Write(b, s, changes...)
				storetest.Write(b, s, ends...)
			})
		}
	}
	// The last tenth counts, when most dead rows are there.
	c.inStore, c.inBare = c.inStore[len(c.inStore)*9/10:], c.inBare[len(c.inBare)*9/10:]
	c.report(b, group)
}

const (
	bareInsert = `INSERT INTO bare SELECT * FROM unnest($1::text[], $2::int[], $3::text[], $4::bytea[], $5::smallint[], $6::bytea[], $7::bytea[], $8::bytea[], $9::bytea[])`
	bareFinish = `WITH ended AS (DELETE FROM bare t USING unnest($1::text[], $2::smallint[], $3::timestamptz[], $4::bytea[], $5::bytea[]) u (id, state, forget_at, record, result) WHERE t.id = u.id
	RETURNING t.id, t.journal, t.function, t.owner, u.state, u.forget_at, u.forget_at::date, u.record, t.messages, t.payload, t.metadata, u.result)
INSERT INTO bare_outcome SELECT * FROM ended`
)

// openBeside opens a store, and a connection to the same database with the tables of the bare
// program.
func openBeside(b *testing.B) (*Store, *pgx.Conn, *comparison) {
	return openBesideAt(b, servers.NewPostgres(b))
}

func openBesideAt(b *testing.B, server *servers.Postgres) (*Store, *pgx.Conn, *comparison) {
	url := server.Database(b)
	s := open(b, url, "a")
	execute(b, url, "ALTER SYSTEM SET fsync = on", "SELECT pg_reload_conf()",
		"CREATE TABLE bare (LIKE reparto.task INCLUDING ALL)", "CREATE TABLE bare_outcome (LIKE reparto.outcome INCLUDING ALL)")
	conn, err := pgx.Connect(b.Context(), url)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = conn.Close(context.WithoutCancel(b.Context())) })
	testkit.Eventually(b, "the server waits for its disk", func() bool {
		var fsync string
		return conn.QueryRow(b.Context(), "SHOW fsync").Scan(&fsync) == nil && fsync == "on"
	})
	return s, conn, &comparison{pids: []uint32{writerOf(b, s), conn.PgConn().PID()}}
}

// writerOf returns the session of s for writes.
func writerOf(b *testing.B, s *Store) uint32 {
	conn, err := s.writes.Acquire(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	defer conn.Release()
	return conn.Conn().PgConn().PID()
}

func selectBare(b *testing.B, bare *pgx.Conn, journal uint32, tasks int64) {
	rows, err := bare.Query(b.Context(), "SELECT id, journal, record, messages, coalesce(octet_length(payload), 0) FROM reparto.task WHERE journal = $1", journal)
	if err != nil {
		b.Fatal(err)
	}
	var w struct {
		id               string
		journal          uint32
		record, messages []byte
		size             *int
	}
	if tag, err := pgx.ForEachRow(rows, []any{&w.id, &w.journal, &w.record, &w.messages, &w.size}, func() error { return nil }); err != nil || tag.RowsAffected() != tasks {
		b.Fatalf("%v, error %v", tag, err)
	}
}

func insertBare(b *testing.B, conn *pgx.Conn, c *bareColumns) {
	if _, err := conn.Exec(b.Context(), bareInsert, c.ids, c.journals, c.functions, c.owners, c.states, c.records, c.messages, c.payloads, c.metadata); err != nil {
		b.Fatal(err)
	}
}

func finishBare(b *testing.B, bare *pgx.Conn, e *bareColumns) {
	if _, err := bare.Exec(b.Context(), bareFinish, e.ids, e.states, e.forgetAt, e.records, e.results); err != nil {
		b.Fatal(err)
	}
}

// newTasks returns changes that store tasks like those that clients enqueue.
func newTasks(n int) []task.Change {
	changes := make([]task.Change, n)
	for i := range changes {
		r := storetest.Small(uuid.NewV7().String(), task.Queued)
		r.OwnID, r.FreshID = true, true // as the SDK does
		r.Seq, r.Deadline, r.Durable = 1, time.Now().Add(time.Hour), &task.Durable{TTL: time.Hour, Retention: 24 * time.Hour}
		changes[i] = storetest.New(r)
	}
	return changes
}

// outcomesOf returns the changes that finish the tasks.
func outcomesOf(changes []task.Change) []task.Change {
	ends := make([]task.Change, len(changes))
	for i := range changes {
		done := storetest.Small(changes[i].Record.ID, task.Succeeded)
		done.ForgetAt = time.Now().Add(24 * time.Hour)
		ends[i] = storetest.Later(done, task.Queued)
	}
	return ends
}

// bareColumns are the parameters of the bare program.
type bareColumns struct {
	ids, functions                                         []string
	journals                                               []int32
	states                                                 []int16
	forgetAt                                               []time.Time
	owners, records, messages, payloads, metadata, results [][]byte
}

func columnsOf(changes []task.Change) *bareColumns {
	c := &bareColumns{messages: make([][]byte, len(changes)), metadata: make([][]byte, len(changes))}
	for _, change := range changes {
		r := change.Record
		c.ids, c.functions, c.owners = append(c.ids, r.ID), append(c.functions, r.Function), append(c.owners, []byte(r.Owner))
		c.journals, c.states, c.forgetAt = append(c.journals, 1), append(c.states, int16(r.State)), append(c.forgetAt, r.ForgetAt)
		c.records = append(c.records, record.Append(make([]byte, 0, 192), r, true))
		c.payloads, c.results = append(c.payloads, r.Payload), append(c.results, r.Outcome.Result)
	}
	return c
}
