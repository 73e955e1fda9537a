// Package pgmail stores messages for the holders of journals, and wakes only those.
//
// Each journal has a channel of LISTEN. Older balancers listen only to the common channel. The
// number by which a process holds its journals tells them apart: see NewHolder.
package pgmail

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
)

// Channel is the name under which all balancers listen.
const Channel = "reparto"

// NewHolder returns the random number of a process. It is negative, and those of older balancers
// are positive. A column would not do: they would leave it as it is when they take a journal.
func NewHolder() int64 { return -1 - rand.Int64N(math.MaxInt64-1) }

// Wake notifies the holders of the journals $1. Journal $2 stands in for those that don't exist.
const Wake = `SELECT pg_notify('` + Channel + `_' || id, 'mail'), CASE WHEN holder > 0 THEN pg_notify('` + Channel + `', 'mail') END
FROM reparto.journal
WHERE id = ANY(ARRAY(SELECT coalesce((SELECT j.id FROM reparto.journal j WHERE j.id = u), $2) FROM unnest($1::int[]) u))`

// Insert returns the statements that store messages and wake their receivers.
func Insert(messages []task.Message) *pgx.Batch {
	var journals []int32
	var kinds []int16
	var bodies [][]byte
	for _, m := range messages {
		journals, kinds, bodies = append(journals, int32(m.Journal)), append(kinds, int16(m.Kind)), append(bodies, append([]byte{}, m.Body...))
	}
	var b pgx.Batch
	b.Queue(`INSERT INTO reparto.mail (journal, kind, body)
SELECT u.journal, u.kind, u.body FROM unnest($1::int[], $2::smallint[], $3::bytea[]) WITH ORDINALITY u (journal, kind, body, n)
WHERE u.journal IN (SELECT id FROM reparto.journal) ORDER BY n`, journals, kinds, bodies)
	b.Queue(Wake, journals, 0)
	return &b
}

// Listen makes a connection listen to the common channel and to those of these journals, and to
// no others. It costs nothing if that is so already. Read their messages afterwards.
func Listen(ctx context.Context, conn *pgx.Conn, journals []int32) error {
	const key = "journals"
	known := conn.PgConn().CustomData()
	if was, listens := known[key].([]int32); listens && slices.Equal(was, journals) {
		return nil
	}
	sql := "UNLISTEN *; LISTEN " + Channel // one transaction, so no notification falls in between
	for _, id := range journals {
		sql += fmt.Sprintf("; LISTEN %s_%d", Channel, id)
	}
	_, err := conn.PgConn().Exec(ctx, sql).ReadAll()
	if err == nil {
		known[key] = journals
	}
	return err
}
