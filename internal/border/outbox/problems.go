package outbox

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"reparto/internal/engine/stall"
)

const (
	// longWait is how long a row may wait in the outbox before it is reported as a problem.
	longWait = 10 * time.Second
	// listedRefusals is how many refused rows are reported one by one. Further ones are only counted.
	listedRefusals = 3
	// maxReason is the length, in characters, to which reports and logs truncate the reason why a row was refused.
	maxReason = 300

	refusedRemedy = `remove the cause and run "reparto-outbox retry --from URL ID", ` +
		`or delete the row with "reparto-outbox discard --from URL ID"`
)

func shorten(reason string) string { return fmt.Sprintf("%.*s", maxReason, reason) }

// FindProblems returns the outbox's problems, described for operators. It reports database sessions that lock the
// tables, refused rows, rows that have waited long, and rows that are scheduled too far ahead. `whyLate` is the cause
// of a long wait, if the caller knows one.
//
// The descriptions leave out a row's age, which changes by the moment. All relays that see a problem thus report the
// same text, and the console can show it once.
func FindProblems(ctx context.Context, conn *pgx.Conn, whyLate string) (all []stall.Stall, _ error) {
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
		all = append(all, stall.Stall{
			Kind: stall.Outbox,
			Problem: fmt.Sprintf("rows that wait in the outbox: %d, the oldest since %s; %s", s.Rows,
				s.Since.UTC().Format(time.RFC3339), cmp.Or(whyLate, "no relay keeps up with them")),
			Remedy: `check that a relay runs, such as your application or "reparto-balancer --outbox", ` +
				"and remove the cause that it logs; the rows then follow by themselves",
		})
	}
	if s.Distant > 0 {
		all = append(all, stall.Stall{
			Kind:    stall.DistantRows,
			Problem: fmt.Sprintf("rows that wait in the outbox because their time is too far ahead: %d", s.Distant),
			Remedy: `none is needed, since they arrive before their time; ` +
				`"reparto-outbox discard --from URL ID" withdraws one`,
		})
	}
	return all, nil
}

// findLocks describes the database sessions whose table locks block a relay. It leaves out autovacuum (the sessions
// without a user), which releases its lock when another session waits.
func findLocks(ctx context.Context, conn *pgx.Conn) ([]stall.Stall, error) {
	const query = `SELECT DISTINCT pid, usename::text FROM pg_locks JOIN pg_stat_activity USING (pid)
		WHERE relation IN (to_regclass($1), to_regclass($2)) AND datname = current_database() AND usename IS NOT NULL
		AND mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock') ORDER BY pid LIMIT 3`
	rows, _ := conn.Query(ctx, query, taskTable, signalTable) // an error also shows in rows, so CollectRows returns it
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (stall.Stall, error) {
		var pid int
		var user string
		err := row.Scan(&pid, &user)
		return stall.Stall{
			Kind:    stall.Outbox,
			Problem: fmt.Sprintf("session %d of the user %s locks the outbox", pid, user),
			Remedy:  fmt.Sprintf("let its transaction finish, or end it with SELECT pg_terminate_backend(%d)", pid),
		}, err
	})
}

func refusedProblems(first []Refused, total int64) (all []stall.Stall) {
	for _, r := range first {
		what := fmt.Sprintf("the task %s of %s", r.ID, r.Function)
		if r.Signal != "" {
			what = fmt.Sprintf("the signal %q for %s", r.Signal, r.ID)
		}
		text := what + " was refused, and stays in the outbox: " + shorten(r.Refusal)
		all = append(all, stall.Stall{Kind: stall.Outbox, Problem: text, Remedy: refusedRemedy, Function: r.Function})
	}
	more := total - int64(len(first))
	if more > 0 {
		all = append(all, stall.Stall{
			Kind:    stall.Outbox,
			Problem: fmt.Sprint("further refused rows in the outbox: ", more),
			Remedy:  `list them with "reparto-outbox status URL"`,
		})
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

// survey periodically searches the outbox for problems, and reports them to Options.Stalls. It runs between the relay's
// transactions.
type survey struct {
	relay *Relay
	next  time.Time
}

func (s *survey) reportIfDue(ctx context.Context) {
	r, began := s.relay, time.Now()
	if r.o.Stalls == nil || began.Before(s.next) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, scrapeTimeout)
	defer cancel()
	var all []stall.Stall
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
		all = append(all, stall.Stall{
			Kind:    stall.Outbox,
			Problem: "the relay of the outbox fails: " + shorten(err.Error()),
			Remedy:  "remove that cause; the rows wait, and the relay tries again by itself",
		})
	}
	for _, kind := range []stall.Kind{stall.Outbox, stall.DistantRows} {
		r.o.Stalls.Set(kind, slices.DeleteFunc(slices.Clone(all), func(x stall.Stall) bool { return x.Kind != kind })...)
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
	for _, last := range []holdReason{s.relay.lastHold, s.relay.signals.lastHold} {
		if time.Now().Before(last.until) {
			reasons = append(reasons, last.text)
		}
	}
	return strings.Join(reasons, "; ")
}
