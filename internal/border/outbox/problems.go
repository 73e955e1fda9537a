package outbox

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"reparto/internal/engine/problem"
)

const (
	// longWait is how long a row may wait in the outbox before it is reported as a problem.
	longWait = 10 * time.Second
	// listedRefusals is how many refused rows are reported one by one. Further ones are only counted.
	listedRefusals = 3
	// maxReason is the length, in characters, to which reports and logs truncate the reason why a row was refused.
	maxReason = 300
)

func shorten(reason string) string { return fmt.Sprintf("%.*s", maxReason, reason) }

// stuck returns a fact about rows that stay in the outbox. The row of problem.Outbox lists the states.
func stuck(state, subject string, details ...any) problem.Fact {
	details = append([]any{"state", state}, details...)
	return problem.Fact{Kind: problem.Outbox, Subject: state + " " + subject, Details: problem.Details(details...)}
}

// Unrelayed returns the fact that no relay moves the row.
func (h Head) Unrelayed() problem.Fact {
	return stuck("unrelayed", "", "function", h.Function, "task_id", h.TaskID, "since", h.Since.UTC().Format(time.RFC3339))
}

// FindProblems returns the outbox's problems. It reports database sessions that lock the tables, refused rows, rows
// that have waited long, and rows that are scheduled too far ahead. `whyLate` is the cause of a long wait, if the
// caller knows one.
func FindProblems(ctx context.Context, conn *pgx.Conn, whyLate string) (all []problem.Fact, _ error) {
	locks, err := findLocks(ctx, conn)
	if err != nil || len(locks) > 0 { // stop here, since counting the rows would block on these locks
		return locks, err
	}
	s, err := ReadStatus(ctx, conn)
	if err != nil {
		return nil, err
	}
	if s.Refused > 0 {
		refused, err := ListRefused(ctx, conn, listedRefusals)
		if err != nil {
			return nil, err
		}
		all = refusedProblems(refused, s.Refused)
	}
	if s.Oldest >= longWait {
		since := s.Since.UTC().Format(time.RFC3339)
		all = append(all, stuck("late", "", "count", s.Rows, "since", since, "error", whyLate))
	}
	if s.Distant > 0 {
		all = append(all, problem.Fact{Kind: problem.DistantRows, Details: problem.Details("count", s.Distant)})
	}
	return all, nil
}

// findLocks describes the database sessions whose table locks block a relay. It leaves out autovacuum (the sessions
// without a user), which releases its lock when another session waits.
func findLocks(ctx context.Context, conn *pgx.Conn) ([]problem.Fact, error) {
	const query = `SELECT DISTINCT pid, usename::text FROM pg_locks JOIN pg_stat_activity USING (pid)
		WHERE relation IN (to_regclass($1), to_regclass($2)) AND datname = current_database() AND usename IS NOT NULL
		AND mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock') ORDER BY pid LIMIT 3`
	rows, _ := conn.Query(ctx, query, taskTable, signalTable) // an error also shows in rows, so CollectRows returns it
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (problem.Fact, error) {
		var pid int
		var user string
		err := row.Scan(&pid, &user)
		return stuck("locked", fmt.Sprint(pid), "session", fmt.Sprint(pid), "user", user), err
	})
}

func refusedProblems(first []Refused, total int64) (all []problem.Fact) {
	for _, r := range first {
		fact := stuck("refused", r.ID+" "+r.Signal, "task_id", r.ID, "signal", r.Signal, "error", shorten(r.Refusal))
		fact.Function = r.Function
		all = append(all, fact)
	}
	more := total - int64(len(first))
	if more > 0 {
		all = append(all, stuck("more_refused", "", "count", more))
	}
	return all
}

const (
	surveyPause = 3 * time.Second
	// longestSurveyPause caps the pause between two searches for problems in the outbox. The pause grows with the
	// duration of the last search. So without a cap, one slow search would leave the report stale for a long time.
	longestSurveyPause = 20 * time.Second
	// surveyShare limits the cost of the search for problems, which reads all rows: the pause after a search is this
	// many times the search's duration.
	surveyShare = 50
)

// survey periodically searches the outbox for problems, and reports them to Options.Problems. It runs between the relay's
// transactions.
type survey struct {
	relay *Relay
	next  time.Time
}

func (s *survey) reportIfDue(ctx context.Context) {
	r, began := s.relay, time.Now()
	if r.o.Problems == nil || began.Before(s.next) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, scrapeTimeout)
	defer cancel()
	var all []problem.Fact
	err := r.connected(ctx, func(ctx context.Context, conn *pgx.Conn) (err error) {
		if !s.isEmpty(ctx, conn) {
			all, err = FindProblems(ctx, conn, s.whyLate())
		}
		return err
	})
	err = cmp.Or(r.Ready(), err)
	pause := min(max(surveyPause, surveyShare*time.Since(began)), longestSurveyPause)
	if err != nil {
		pause = surveyPause
		all = append(all, stuck("relay_fails", "", "error", shorten(err.Error())))
	}
	for _, kind := range []problem.Kind{problem.Outbox, problem.DistantRows} {
		r.o.Problems.Set(kind, slices.DeleteFunc(slices.Clone(all), func(x problem.Fact) bool { return x.Kind != kind })...)
	}
	s.next = time.Now().Add(pause)
}

// isEmpty reports whether the outbox has no rows, so that an idle relay can skip FindProblems. It returns false if it
// can't tell.
func (s *survey) isEmpty(ctx context.Context, conn *pgx.Conn) (empty bool) {
	const query = `SELECT (SELECT min(seq) FROM reparto_outbox.task) IS NULL
		AND (SELECT min(seq) FROM reparto_outbox.signal) IS NULL`
	return s.relay.signals.usable && conn.QueryRow(ctx, query).Scan(&empty) == nil && empty
}

func (s *survey) whyLate() string {
	var reasons []string
	for _, last := range []delayReason{s.relay.lastDelay, s.relay.signals.lastDelay} {
		if time.Now().Before(last.until) {
			reasons = append(reasons, last.text)
		}
	}
	return strings.Join(reasons, "; ")
}
