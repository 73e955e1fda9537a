//go:build unix

package outbox

import (
	"strings"
	"testing"

	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// These tests cover the outbox relay while it is idle. An idle relay only polls with one cheap query, and starts a
// transaction to move rows when the poll finds work. Each test inserts only the rows that it checks. An extra row would
// make the relay start a transaction, which could also move a row that the idle relay has overlooked.

// awaitIdle waits until the outbox relay is idle: its latest SQL statement is the query that polls for new rows.
func (s *shop) awaitIdle() {
	s.t.Helper()
	const polls = `SELECT count(*)::text FROM pg_stat_activity
WHERE datname = current_database() AND query LIKE 'SELECT tasks, signals%'`
	testkit.Eventually(s.t, "the relay polls", func() bool { return s.text(polls) != "0" })
}

func TestIdleRelay_DistantRowsBecomeDue_EachArrives(t *testing.T) {
	t.Parallel()
	s := newShop(t).startBalancer("--max-ttl", "1s", "--default-ttl", "1s")
	s.relay()
	s.awaitIdle()
	s.exec(`SELECT reparto_outbox.enqueue('f', 'x', jsonb_build_object('task_id', d, 'delay', d))
FROM unnest('{2s,4s,400d}'::text[]) d`)
	s.leaves("400d=")
	s.awaitIdle()
	s.exec(`SELECT reparto_outbox.enqueue('f', 'x', jsonb_build_object('task_id', 'again', 'run_at', now() + '2s'))`)
	s.leaves("400d=")
	if got := s.tasks(); len(got) != 3 {
		t.Errorf("the tasks are %v", got)
	}
}

func TestIdleRelay_ConnectionGoesSilent_SaysSoAndContinues(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShop(t).inProcess()
	server := "127.0.0.1:" + servers.SharedPostgres(t).Port
	network := servers.NewRelay(t, server)
	s.url = strings.Replace(s.url, server, network.Address, 1)
	log, _ := s.relay()
	s.awaitIdle()
	network.Silence()
	s.enqueue("f", "{}")
	s.leaves("")
	if !strings.Contains(log.String(), "the database does not answer") {
		t.Error("the log does not name the silence")
	}
}
