//go:build unix

package outbox

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"reparto/worker/typed"
)

func TestRelay_UniqueRows_MakeOneTaskForEachValue(t *testing.T) {
	s := newShop(t).inProcess()
	s.exec(`SELECT reparto_outbox.enqueue('f', '', jsonb_build_object('id', n, 'unique', n % 2))
FROM generate_series(1, 6) n`)
	tx := must(s.db.Begin(t.Context()))(t)
	job := typed.DefineJob[int]("g", typed.Options{UniqueUntilStart: true}).Unique()
	id := must(job.EnqueueTx(t.Context(), nil, tx, 1))(t)
	must(0, tx.Commit(t.Context()))(t)
	for _, options := range []string{`{"unique":"a","after":"1"}`, `{"unique_until_start":true}`, `{"unique":"a\n"}`} {
		_, err := s.db.Exec(t.Context(), "SELECT reparto_outbox.enqueue('f', '', $1)", options)
		if !strings.Contains(fmt.Sprint(err), "unique") {
			t.Errorf("%s: got %v", options, err)
		}
	}
	s.relay()
	s.leaves("")
	if len(s.tasks()) != 3 || s.task("2").Unique != "0" || !s.task(id).UniqueUntilStart {
		t.Errorf("the tasks are %v", s.tasks())
	}
}

// riverJobs has those columns of River's table that the guide reads.
const riverJobs = `
CREATE TYPE river_job_state AS ENUM
	('available', 'cancelled', 'completed', 'discarded', 'pending', 'retryable', 'running', 'scheduled');
CREATE TABLE river_job (id bigserial, state river_job_state, kind text, args jsonb DEFAULT '{"Order": 7}',
	attempt smallint DEFAULT 2, max_attempts smallint DEFAULT 25, priority smallint DEFAULT 1,
	scheduled_at timestamptz DEFAULT now() + '1 hour');
INSERT INTO river_job (state, kind) SELECT unnest(enum_range(NULL::river_job_state)), 'invoice';
INSERT INTO river_job (state, kind) VALUES ('available', 'other')`

func TestGuide_RiversWaitingJobs_MoveOnce(t *testing.T) {
	s := newShop(t).inProcess()
	page := string(must(os.ReadFile("../../../docs/guides/river.md"))(t))
	move := regexp.MustCompile("(?s)```sql\n(.*?)```").FindStringSubmatch(page)[1]
	for _, statement := range []string{riverJobs, move, move} {
		s.exec(statement)
	}
	s.relay()
	s.leaves("")
	var left int
	must(0, s.db.QueryRow(t.Context(), "SELECT count(*) FROM river_job").Scan(&left))(t)
	if len(s.tasks()) != 3 || left != 6 {
		t.Errorf("River keeps %d jobs, and the tasks are %v", left, s.tasks())
	}
	if got := s.task("river-8"); got.MaxAttempts != 23 || !got.RunAt.After(time.Now()) {
		t.Errorf("the scheduled job has become %+v", got)
	}
}
