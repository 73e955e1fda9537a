package postgres

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
	"reparto/internal/wire/remedy"
)

const (
	fenced       = "RP001" // error code of the function reparto.fence
	lockTimeout  = "55P03"
	cancelled    = "57014"
	noPrivilege  = "42501"
	serverFull   = "53300"
	deadlock     = "40P01"
	readOnly     = "25006"
	noTable      = "42P01"
	duplicateKey = "23505"
	noIdentity   = "55000" // among other causes: a table in a publication has no replica identity
)

// remedies say what to do about an error code of PostgreSQL. %s is the database.
var remedies = map[string]string{
	"3D000":    "create it: createdb %s",
	"3F000":    "the tables of the balancer are missing: start a balancer with --migrate auto",
	"42P01":    "the tables of the balancer are missing: start a balancer with --migrate auto",
	"42501":    "use the user that owns the schema reparto; if there is no such schema, let this one create it: GRANT CREATE ON DATABASE %s TO ...",
	"28000":    "check the user in the store's URL and the server's pg_hba.conf",
	"28P01":    "check the password: in the store's URL, PGPASSWORD or ~/.pgpass",
	serverFull: "end stale sessions, raise max_connections or the CONNECTION LIMIT of the role or database, or lower --pg-connections",
	"53100":    "free space on the server's disk",
	readOnly:   "the server is a standby or read-only: use the address of the primary, or those of all servers",
	"57P03":    "the server is starting or stopping; the balancer tries again",
	cancelled:  "the server is slow, or another session holds a lock",
}

// explain adds the attempted operation and a remedy to an error. If ctx has ended, the cause
// of ctx replaces the error.
func (v server) explain(ctx context.Context, attempt string, err error) error {
	if err == nil || errors.Is(err, task.ErrFenced) || errors.Is(err, errClosed) {
		return err
	}
	if ctx.Err() != nil {
		if cause := context.Cause(ctx); errors.Is(cause, errClosed) {
			return errClosed
		}
		return fmt.Errorf("%s: %w", attempt, context.Cause(ctx))
	}
	if isQueueFull(err) {
		return fmt.Errorf("%s: %w: %s", attempt, err, remedy.EndStuckListener)
	}
	var pg *pgconn.PgError
	if errors.As(err, &pg) {
		if advice, known := remedies[pg.Code]; known {
			if pg.Code == "3D000" || pg.Code == "42501" {
				advice = fmt.Sprintf(advice, v.Database)
			}
			return fmt.Errorf("%s: %w: %s", attempt, markTimeout(err), remedy.Fit(advice))
		}
	}
	if errors.Is(err, pgconn.ErrReadOnlyConnection) {
		return fmt.Errorf("%s: %w: %s", attempt, err, remedies[readOnly])
	}
	var dial *net.OpError
	if errors.As(err, &dial) && dial.Op == "dial" {
		return fmt.Errorf("%s: %w: check that PostgreSQL runs and listens there", attempt, err)
	}
	return fmt.Errorf("%s: %w", attempt, err)
}

// timeoutError is an error of a statement that the server has cancelled; see portion.TimedOut.
type timeoutError struct{ error }

func (e timeoutError) Unwrap() error { return e.error }
func (e timeoutError) Timeout() bool { return true }

// markTimeout returns err, as a timeoutError if the server has cancelled the statement. It does so after the lease,
// which may be shorter than the caller's limit.
func markTimeout(err error) error {
	if isCode(err, cancelled) {
		return timeoutError{err}
	}
	return err
}

// refuses reports whether the server refuses the data of a statement, so that a retry
// would fail too. All other errors are faults of the server or of the connection.
func refuses(err error) bool {
	var pg *pgconn.PgError
	if !errors.As(err, &pg) || len(pg.Code) != 5 || isQueueFull(err) {
		return false
	}
	switch pg.Code[:2] {
	case "22", "23", "54", "P0": // data, constraints, limits of the program, exceptions of triggers
		return true
	}
	return false
}

// mayRefuse reports whether an error can have either cause: a single change, as with a row
// that a policy forbids or that is damaged, or a fault that affects all, such as a missing
// right. It is false for faults that pass.
func mayRefuse(err error) bool {
	var pg *pgconn.PgError
	if !errors.As(err, &pg) || len(pg.Code) != 5 || pg.SeverityUnlocalized != "ERROR" {
		return false
	}
	switch pg.Code[:2] {
	case "08", "25", "26", "28", "40", "53", "57", "58": // connection, read-only, statement cache, login, deadlock, resources, operator, system
		return false
	}
	if isQueueFull(err) {
		return false
	}
	return pg.Code != fenced && pg.Code != lockTimeout && pg.Code != "XX000"
}

// broken reports whether a connection has failed, so that the call may succeed on another.
func broken(err error) bool {
	var pg *pgconn.PgError
	if errors.As(err, &pg) {
		return pg.Code == readOnly || pg.Code == "57P01" || pg.Code == "57P02" || strings.HasPrefix(pg.Code, "08") // a failover, an administrator or a crash
	}
	return err != nil && !errors.Is(err, task.ErrFenced) && !errors.Is(err, record.ErrDamaged) && !errors.Is(err, record.ErrNewer)
}

// interrupted reports whether a time limit or its caller has ended a call, which casts no doubt on its connection.
func interrupted(err error) bool {
	return isCode(err, cancelled) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// mayTakeEffect reports whether a transaction that has returned err may have been committed, or may yet be.
func mayTakeEffect(err error) bool {
	return err != nil && !refuses(err) && !mayRefuse(err) && !errors.Is(err, task.ErrFenced)
}

// mayRepeat reports whether a transaction has failed with its connection, and there is time for another.
func mayRepeat(ctx context.Context, err error) bool {
	pg, answered := errors.AsType[*pgconn.PgError](err)
	return ctx.Err() == nil && (broken(err) || answered && pg.SeverityUnlocalized == "FATAL")
}

// retryBroken calls f, which must be repeatable, and repeats it if its connection has failed: the
// pool may have connections from before the server's restart.
func retryBroken(ctx context.Context, p *pgxpool.Pool, f func() error) error {
	err := f()
	if broken(err) && ctx.Err() == nil {
		p.Reset()
		err = f()
	}
	return err
}

func isCode(err error, code string) bool {
	var pg *pgconn.PgError
	return errors.As(err, &pg) && pg.Code == code
}
