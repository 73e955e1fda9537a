//go:build unix

package outbox

import (
	"fmt"
	"strings"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/border/outbox"
	"reparto/internal/test/testkit"
)

func TestRelay_IDOfACancelledTask_Warns(t *testing.T) {
	t.Parallel()
	s := newShop(t).inProcess()
	log, _ := s.relay()
	s.enqueue("remind", `{"task_id":"booking-7","delay":"1h"}`)
	s.leaves("")
	must(s.client.CancelTask(t.Context(), "booking-7"))(t)
	s.enqueue("remind", `{"task_id":"booking-7","delay":"2h"}`)
	s.leaves("")
	log.WaitFor(t, "nothing was enqueued.*function=remind task_id=booking-7 state=CANCELLED")
}

const ageRows = "UPDATE reparto_outbox.%s SET created_at = now() - interval '1 minute'"

func TestBalancer_OutboxIsForgotten_ReportsTheRowsUntilARelayRuns(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShop(t)
	s.enqueue("f", `{"task_id":"a"}`)
	s.exec(fmt.Sprintf(ageRows, "task"))
	program := binaries.Path(t, "balancer")
	p, address := testkit.StartBalancer(t, program, "--store", s.url, "--node", "without", "--pg-connections", "1")
	s.address = address
	s.dial()
	doctorWarns := func() bool {
		info := &pb.GetServerInfoResponse{}
		err := s.client.Invoke(t.Context(), pb.AdminService_GetServerInfo_FullMethodName, &pb.GetServerInfoRequest{}, info)
		return strings.Contains(must(info, err)(t).String(), "no relay moves them")
	}
	p.WaitLine("no relay moves them.*function=f task_id=a .*reparto-balancer --outbox")
	if !doctorWarns() {
		t.Error("the balancer reports no stall")
	}

	p, _ = testkit.StartBalancer(t, program, "--store", s.url, "--node", "with", "--outbox=disabled")
	p.WaitLine("the relay is on.*value=disabled.*--outbox=false")
	s.leaves("")
	testkit.Eventually(t, "the stall ends", func() bool { return !doctorWarns() })
}

func TestReadHead_EachStateOfTheOutbox_IsStuckOnlyWithoutARelay(t *testing.T) {
	t.Parallel()
	s := emptyShop(t)
	read := func() outbox.Head { return must(outbox.ReadHead(t.Context(), s.db))(t) }
	want := func(state string, stuck bool) {
		t.Helper()
		earlier := read()
		if read().StuckSince(earlier) != stuck {
			t.Errorf("%s: stuck is %v", state, !stuck)
		}
	}
	want("no outbox", false)
	s.exec(earlierSchema(t, 1))
	want("empty, without a table of signals", false)
	must(outbox.Install(t.Context(), s.db))(t)
	s.exec("BEGIN") // now() is constant within a transaction, so the new rows don't age
	s.enqueue("f", `{"task_id":"a"}`)
	s.enqueue("f", `{"task_id":"b"}`)
	want("new rows", false)
	s.exec(fmt.Sprintf(ageRows, "task") + "; COMMIT")
	want("old rows", true)

	role := fmt.Sprint("stranger", time.Now().UnixNano())
	s.exec(fmt.Sprintf("CREATE ROLE %[1]s; GRANT SELECT ON reparto_outbox.task TO %[1]s; SET ROLE %[1]s", role))
	want("no right for the schema", false)
	s.exec(fmt.Sprintf(`RESET ROLE; GRANT USAGE ON SCHEMA reparto_outbox TO %[1]s;
		REVOKE SELECT ON reparto_outbox.task FROM %[1]s; SET ROLE %[1]s`, role))
	want("no right for the tables", false)
	s.exec("RESET ROLE")
	migration := s.connect()
	must(migration.Exec(t.Context(), "BEGIN; LOCK reparto_outbox.task"))(t)
	want("locked", false)
	must(migration.Exec(t.Context(), "ROLLBACK"))(t)

	earlier := read()
	s.exec("UPDATE reparto_outbox.task SET refusal = 'refused' WHERE id = 'a'")
	if read().StuckSince(earlier) {
		t.Error("a backlog that moves is stuck")
	}
	s.send("b", "hello")
	s.exec(fmt.Sprintf(ageRows, "signal") + "; UPDATE reparto_outbox.task SET refusal = '' WHERE id = 'b'")
	want("a distant row with its signal", false)
	s.send("c", "hello")
	s.exec(fmt.Sprintf(ageRows, "signal"))
	want("an old signal", true)
}
