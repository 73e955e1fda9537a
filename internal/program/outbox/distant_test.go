//go:build unix

package outbox

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"

	"reparto/client"
	"reparto/internal/cli"
)

func TestRelay_TimeBeyondTheBalancersLimit_RowsWaitAndAreNoFailures(t *testing.T) {
	t.Parallel()
	s := newShop(t).inProcess()
	s.enqueue("f", `{"task_id":"far","delay":"400d"}`)
	s.enqueue("f", `{"task_id":"next","after":"far"}`)
	s.enqueue("f", `{"task_id":"withdrawn","run_at":"2200-01-01"}`)
	s.enqueue("f", `{"task_id":"near"}`)
	_, stop := s.relay()
	s.leaves("far= next= withdrawn=")
	s.enqueue("g", `{"task_id":"last","after":"next"}`)
	s.leaves("far= next= withdrawn= last=")
	stop()
	command(t, cli.OK, "waiting: 0\nrefused: 0\nwaiting for a distant time: 4", "status", s.url)
	command(t, cli.OK, "discarded: 0", "discard", "--from", s.url, "--all")
	command(t, cli.OK, "discarded: 1", "discard", "--from", s.url, "withdrawn")

	s.exec("UPDATE reparto_outbox.task SET created_at = created_at - interval '400 days'")
	s.relay()
	s.leaves("")
	if got := s.tasks(); !slices.Equal(got, []string{"next", "near", "last", "far"}) {
		t.Errorf("the tasks are %v", got)
	}
}

func TestRelay_TimeComesWithinTheLimit_RowArrives(t *testing.T) {
	t.Parallel()
	s := newShop(t).startBalancer("--max-ttl", "2s", "--default-ttl", "2s")
	s.relay()
	s.enqueue("f", `{"task_id":"a","delay":"3s"}`)
	s.enqueue("f", `{"task_id":"b","after":"a"}`)
	s.leaves("")
	if got := s.tasks(); !slices.Equal(got, []string{"b", "a"}) {
		t.Errorf("the tasks are %v", got)
	}
}

func TestRelay_RowOfAStoredTaskIsRefused_CountsAsDelivered(t *testing.T) {
	t.Parallel()
	auth := fmt.Sprintf(`principals:
  - {name: shop, tokens: ["sha256:%x"], submit: [f]}`, sha256.Sum256([]byte("secret")))
	s := newShop(t).startBalancer("--auth", writeFile(t, auth)).dial(client.WithToken("secret"))
	for _, id := range []string{"same", "other"} {
		must(s.client.Enqueue(t.Context(), client.DurableTask{ID: id, Function: "f", Payload: []byte(id)}))(t)
		// A retention above the balancer's limit stands for a limit that was lowered after the first delivery.
		s.exec(`SELECT reparto_outbox.enqueue('f', 'same', jsonb_build_object('id', $1::text, 'retention', '100y'))`, id)
	}
	s.relay("--token-file", writeFile(t, "secret"))
	s.leaves("other=RETENTION")
}
