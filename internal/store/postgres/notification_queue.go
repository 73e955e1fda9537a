package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// NotificationQueue describes the server's queue of notifications, which a listener of any application can hold back.
// Once it is full, every NOTIFY fails.
type NotificationQueue struct {
	// Usage is between 0 and 1.
	Usage float64
	// Suspects are the oldest sessions that can't take notifications, as far as the role may see them. The server
	// does not show which sessions listen.
	Suspects []string
}

// NotificationRemedy is the remedy for NotificationQueue.Problem.
const NotificationRemedy = "find the session that has run LISTEN and stays in a transaction or reads nothing, " +
	"in any database of the server, and end it with SELECT pg_terminate_backend(PID)"

// backedUpUsage is 80 MB with the server's default size. A queue whose listeners work is nearly empty.
const backedUpUsage = 0.01

// BackedUp reports whether a listener is far behind.
func (q NotificationQueue) BackedUp() bool { return q.Usage >= backedUpUsage }

// Problem describes a queue that is BackedUp.
func (q NotificationQueue) Problem() string {
	problem := fmt.Sprintf("PostgreSQL's queue of notifications is %.0f%% full, because a listener is stuck; "+
		"at 100%%, balancers can't pass on tasks or change settings", 100*q.Usage)
	if len(q.Suspects) > 0 {
		problem += "; the listener may be " + strings.Join(q.Suspects, " or ")
	}
	return problem
}

// isQueueFull reports whether a NOTIFY has failed. Its code is that of a value that is too large, but the fault passes.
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

// NotificationQueue returns the present state of that queue.
func (s *Store) NotificationQueue(ctx context.Context) (NotificationQueue, error) {
	ctx, cancel := context.WithTimeout(ctx, s.o.Lease)
	defer cancel()
	return readNotificationQueue(ctx, s.reads)
}
