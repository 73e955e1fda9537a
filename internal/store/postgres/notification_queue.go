package postgres

import (
	"context"
	"errors"
	"math"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// NotificationQueue describes PostgreSQL's NOTIFY queue. The whole server shares that queue, so a stuck listener of any
// application makes it grow. Once the queue is full, every NOTIFY fails.
type NotificationQueue struct {
	// Usage is the fraction of the queue that is in use, from 0 to 1.
	Usage float64
	// Suspects describes the sessions that may be the stuck listener: the oldest ones that are idle in a transaction or
	// blocked on their client. This is a guess, since the server does not show which sessions have run LISTEN. The list
	// has only sessions that our database role may see.
	Suspects []string
}

// backedUpUsage is how full the NOTIFY queue must be to count as backed up: 1%, or 80 MB at the default size. As long
// as no listener is stuck, the queue is nearly empty.
const backedUpUsage = 0.01

// BackedUp reports whether a listener is far behind.
func (q NotificationQueue) BackedUp() bool { return q.Usage >= backedUpUsage }

// Details returns pairs of a name and a value that describe the queue to operators.
func (q NotificationQueue) Details() []any {
	return []any{"percent", int(math.Round(100 * q.Usage)), "suspects", strings.Join(q.Suspects, " or ")}
}

// isQueueFull reports whether a NOTIFY has failed because the server's queue is full. That temporary error has the same
// SQLSTATE as the permanent error for a value that is too large. To tell the two apart, isQueueFull also checks which C
// function of PostgreSQL has raised the error.
func isQueueFull(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pg.Code == "54000" && pg.Routine == "PreCommit_Notify"
}

const selectSuspects = `SELECT ` + describeSession + ` FROM pg_stat_activity a
WHERE backend_type = 'client backend' AND (state LIKE 'idle in transaction%' OR wait_event = 'ClientWrite')
AND coalesce(xact_start, state_change) < now() - interval '1 second'
ORDER BY coalesce(xact_start, state_change) LIMIT 3`

func readNotificationQueue(ctx context.Context, db querier) (q NotificationQueue, err error) {
	err = db.QueryRow(ctx, "SELECT pg_notification_queue_usage()").Scan(&q.Usage)
	if err == nil && q.BackedUp() {
		q.Suspects, err = selectStrings(ctx, db, selectSuspects)
	}
	return q, err
}

// NotificationQueue returns the present state of PostgreSQL's NOTIFY queue.
func (s *Store) NotificationQueue(ctx context.Context) (NotificationQueue, error) {
	ctx, cancel := context.WithTimeout(ctx, s.o.Lease)
	defer cancel()
	return readNotificationQueue(ctx, s.reads)
}
