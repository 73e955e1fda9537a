package history

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/file"
	"reparto/internal/store/postgres"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit/servers"
)

// store is an empty store, with what is needed to measure it.
type store struct {
	dispatch.Store
	conn *pgx.Conn // nil for the file store
	log  string    // PostgreSQL's
}

func check(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func openFile(b *testing.B) *store {
	s, err := file.Open(b.Context(), b.TempDir(), file.Options{})
	check(b, err)
	b.Cleanup(func() { check(b, s.Close()) })
	return &store{Store: s}
}

// openPostgres runs the statements before the store gets its connections.
func openPostgres(b *testing.B, statements ...string) *store {
	server := servers.SharedPostgres(b)
	url := server.Database(b)
	_, err := postgres.Migrate(b.Context(), url, postgres.MigrateOptions{})
	check(b, err)
	conn, err := pgx.Connect(b.Context(), url)
	check(b, err)
	b.Cleanup(func() { _ = conn.Close(context.WithoutCancel(b.Context())) })
	for _, sql := range statements {
		_, err := conn.Exec(b.Context(), sql)
		check(b, err)
	}
	s, err := postgres.Open(b.Context(), url, postgres.Options{Node: "a"})
	check(b, err)
	b.Cleanup(func() { check(b, s.Close(time.Minute)) })
	return &store{s, conn, filepath.Join(server.Dir, "log")}
}

// logStatements lets store.statements count.
const logStatements = "DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET log_statement = ''all''; ALTER DATABASE %1$I SET log_parameter_max_length = 0', current_database()); END $$"

// statements returns how many statements the server has logged.
func (s *store) statements(b *testing.B) int {
	if s.conn == nil {
		return 0
	}
	text, err := os.ReadFile(s.log)
	check(b, err)
	return bytes.Count(text, []byte("LOG:  execute "))
}

// cpu returns the processor time that this process and the database's sessions have used.
func (s *store) cpu(b *testing.B) time.Duration {
	var self syscall.Rusage
	check(b, syscall.Getrusage(syscall.RUSAGE_SELF, &self))
	total := time.Duration(self.Utime.Nano() + self.Stime.Nano())
	if s.conn == nil {
		return total
	}
	var sessions []int32
	const query = "SELECT array_agg(pid) FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend'"
	check(b, s.conn.QueryRow(b.Context(), query).Scan(&sessions))
	for _, pid := range sessions {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/schedstat", pid))
		check(b, err)
		var used time.Duration
		_, err = fmt.Sscan(string(stat), &used)
		check(b, err)
		total += used
	}
	return total
}

const batch = 500

// live takes a batch of tasks through their life, with a write for each state. edit may change each
// task and its outcome.
func (s *store) live(b *testing.B, at time.Time, edit func(i int, r *task.Record)) []task.Change {
	changes, ends := make([]task.Change, batch), make([]task.Change, batch)
	durable := &task.Durable{TTL: 7 * 24 * time.Hour, Retention: 24 * time.Hour}
	for i := range changes {
		r := storetest.Small(uuid.NewV7().String(), task.Succeeded)
		r.Function, r.Durable, r.Enqueued, r.Finished, r.ForgetAt = "images.resize", durable, at, at.Add(time.Millisecond), at.Add(durable.Retention)
		edit(i, r)
		r.Outcome.State = r.State
		changes[i] = storetest.New(&task.Record{Task: r.Task, Enqueued: at, State: task.Queued})
		ends[i] = storetest.Later(r, task.Running)
	}
	storetest.Write(b, s, changes...)
	for i := range changes {
		changes[i].New, changes[i].Was, changes[i].Record.State = false, task.Queued, task.Running
	}
	storetest.Write(b, s, changes...)
	storetest.Write(b, s, ends...)
	return ends
}
