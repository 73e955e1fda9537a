package outbox

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit/servers"
)

// openOutbox returns a connection to an empty outbox, and a function that runs a statement there.
func openOutbox(t *testing.T) (_ *pgx.Conn, execute func(sql string)) {
	conn, err := pgx.Connect(t.Context(), servers.SharedPostgres(t).Database(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(context.WithoutCancel(t.Context())) })
	execute = func(sql string) {
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	execute(SQL)
	return conn, execute
}

func TestRead_RoundHasTimedOut_ReturnsFewerRowsUntilRoundsAreQuick(t *testing.T) {
	conn, execute := openOutbox(t)
	execute(`INSERT INTO reparto_outbox.task (id, function, payload, options)
		SELECT 'a', 'f', '', '{}' FROM generate_series(1, 1000)`)
	r := NewRelay(nil, Options{Log: slog.New(slog.DiscardHandler)})
	read := func(when string, want int) *call {
		t.Helper()
		found, err := r.read(t.Context(), conn)
		if err != nil || len(found) != want {
			t.Fatalf("%s: read %d rows, want %d: %v", when, len(found), want, err)
		}
		execute("COMMIT")
		c := &call{}
		for i := range found {
			c.add(&found[i], &pb.EnqueueTask{Payload: found[i].Payload})
		}
		return c
	}
	expired, cancel := context.WithDeadline(t.Context(), time.Now())
	defer cancel()

	read("at first", 1000)
	r.batch.end(expired, expired.Err())
	c := read("after the database was late", 250)
	c.late, c.err = true, context.DeadlineExceeded
	_, err := r.results(c)
	r.batch.end(t.Context(), err)
	read("after the balancer was late", 62)
	r.batch.size.Note(62, 0, nil)
	read("after a quick round", 124)

	execute("UPDATE reparto_outbox.task SET payload = repeat('x', 100000)::bytea WHERE seq < 10")
	read("with large rows", 3)
}

func TestDistantRows_LookHasTimedOut_TakesAllRowsBackInSeveralRounds(t *testing.T) {
	conn, execute := openOutbox(t)
	execute(`INSERT INTO reparto_outbox.task (id, function, payload, options, refusal)
		SELECT 'a', 'f', '', '{}', '' FROM generate_series(1, 100)`)
	d := newDistantRows()
	d.size.Note(64, sendTimeout, context.DeadlineExceeded)
	taken, rounds := 0, 0
	for ; d.isDue() && rounds < 100; rounds++ {
		if err := d.look(t.Context(), conn); err != nil {
			t.Fatal(err)
		}
		// The balancer refuses them again, which must not make this look endless.
		tag, err := conn.Exec(t.Context(), "UPDATE reparto_outbox.task SET refusal = '' WHERE refusal IS NULL")
		if err != nil {
			t.Fatal(err)
		}
		taken += int(tag.RowsAffected())
	}
	if taken != 100 || rounds < 2 {
		t.Errorf("%d rounds have taken %d rows, want several and each row once", rounds, taken)
	}

	if err := d.look(t.Context(), conn); err != nil {
		t.Fatal(err)
	}
	var firstIsBack bool
	const first = "SELECT refusal IS NULL FROM reparto_outbox.task ORDER BY seq LIMIT 1"
	if err := conn.QueryRow(t.Context(), first).Scan(&firstIsBack); err != nil || !firstIsBack {
		t.Errorf("the next look has not begun with the first row; error %v", err)
	}
}
