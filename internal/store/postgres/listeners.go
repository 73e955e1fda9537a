package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"reparto/internal/store/postgres/pgdial"
	"reparto/internal/wire/loop"
)

// A server has one queue of notifications for all its databases, and keeps each until every listener has passed it.
// A frozen balancer would fill that queue, and then every NOTIFY fails. tcp_user_timeout ends its sessions, but not
// on a Unix socket or behind a proxy. So the other balancers, whose messages block these sessions, end them too.

// lockListener is the class of the shared advisory lock that marks the sessions in which balancers listen.
const lockListener = 1919250580

// ConnectLink returns a new session for the link between balancers, and the key for its messages. The caller must
// close the session, and keep reading from it.
func (s *Store) ConnectLink(ctx context.Context) (conn *pgx.Conn, key []byte, err error) {
	var config pgx.ConnConfig
	if err := s.configure(ctx, &config, 0); err != nil {
		return nil, nil, err
	}
	conn, err = pgx.ConnectConfig(ctx, &config)
	if err != nil {
		return nil, nil, s.explain(ctx, "connect", err)
	}
	key, err = s.prepareLink(ctx, conn)
	if err != nil {
		_ = conn.Close(ctx) // it ends the connection in any case
		return nil, nil, s.explain(ctx, "prepare the session", err)
	}
	return conn, key, nil
}

func (s *Store) prepareLink(ctx context.Context, conn *pgx.Conn) (key []byte, err error) {
	if _, err := conn.Exec(ctx, s.settings()); err != nil {
		return nil, err
	}
	if err := markListener(ctx, conn); err != nil {
		return nil, err
	}
	err = conn.QueryRow(ctx, "SELECT link_key FROM reparto.meta").Scan(&key)
	if err == nil && len(key) == 0 { // logical replication has copied the row from older tables
		const create = `UPDATE reparto.meta SET link_key = coalesce(nullif(link_key, ''),
	sha256(uuid_send(gen_random_uuid()) || uuid_send(gen_random_uuid()))) RETURNING link_key`
		err = conn.QueryRow(ctx, create).Scan(&key)
	}
	return key, err
}

func markListener(ctx context.Context, conn *pgx.Conn) error {
	_, err := conn.Exec(ctx, fmt.Sprintf("SELECT pg_advisory_lock_shared(%d, 0)", lockListener))
	return err
}

// endFrozenListeners ends the marked sessions that can't write to their balancers, and have had no statement for
// $2 seconds. A working balancer makes one in each lease.
const endFrozenListeners = `SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
WHERE datname = current_database() AND usename = session_user AND wait_event = 'ClientWrite'
AND state_change < now() - make_interval(secs => $2)
AND pid = ANY(ARRAY(SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND objsubid = 2 AND classid = $1))`

// watchListeners ends the sessions of frozen listeners until the Store is closed.
func (s *Store) watchListeners() {
	for loop.Sleep(s.life, s.o.Lease) {
		ctx, cancel := context.WithTimeout(s.life, s.o.Lease)
		var ended int
		var b pgx.Batch
		b.Queue(pgdial.AsLoginRole)
		end := b.Queue(endFrozenListeners, uint32(lockListener), 2*s.o.Lease.Seconds())
		end.QueryRow(func(row pgx.Row) error { return row.Scan(&ended) })
		err := s.reads.SendBatch(ctx, &b).Close()
		cancel()
		if err != nil {
			s.o.Log.Debug("PostgreSQL: can't look for frozen listeners; the balancer tries again", "error", err)
		} else if ended > 0 {
			s.o.Log.Warn("ended the sessions of a balancer that does not read its notifications", "sessions", ended)
		}
	}
}
