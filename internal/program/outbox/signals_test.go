//go:build unix

package outbox

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/repartotest"
)

func (s *shop) send(task, value string) {
	s.t.Helper()
	s.exec("SELECT reparto_outbox.send($1, 'message', $2)", task, value)
}

// leavesSignals is like leaves, with the value of each signal in place of an ID.
func (s *shop) leavesSignals(want string) {
	s.t.Helper()
	const query = `SELECT coalesce(string_agg(encode(value, 'escape') || coalesce('=' || split_part(refusal, ':', 1), ''),
		' ' ORDER BY seq), '') FROM reparto_outbox.signal`
	testkit.Eventually(s.t, "the signals are "+want, func() bool { return s.text(query) == want })
}

// wantInbox checks the values of the signals of a task.
func (s *shop) wantInbox(id, want string) {
	s.t.Helper()
	var values []string
	for _, signal := range must(s.client.Get(s.t.Context(), id, client.WithPayload(), client.WithSteps()))(s.t).Signals {
		values = append(values, string(signal.Value))
	}
	if got := strings.Join(values, " "); got != want {
		s.t.Errorf("the inbox of %s has %.300q, want %.300q", id, got, want)
	}
}

func TestSignals_TwoRelays_KeepTheOrderAndSendOnce(t *testing.T) {
	t.Parallel()
	s, count := newShop(t).inProcess(), testkit.Scale(300, 3000)
	s.relay()
	s.relay()
	s.exec("BEGIN; SELECT reparto_outbox.send('a', 'message', 'undone'); ROLLBACK")
	s.exec("BEGIN")
	s.enqueue("f", `{"task_id":"a"}`)
	s.enqueue("f", `{"task_id":"b"}`)
	s.exec(`SELECT reparto_outbox.send(id, 'message', n::text, n::text)
		FROM (SELECT generate_series(1, $1::int) n UNION ALL SELECT 1) numbers, unnest('{a,b}'::text[]) id ORDER BY n`, count)
	s.exec("COMMIT")
	s.leavesSignals("")
	want := s.text(fmt.Sprintf("SELECT string_agg(n::text, ' ' ORDER BY n) FROM generate_series(1, %d) n", count))
	s.wantInbox("a", want)
	s.wantInbox("b", want)
}

func TestSignals_TaskStillInTheOutbox_WaitWhileOthersPass(t *testing.T) {
	t.Parallel()
	s := newShop(t).inProcess()
	s.enqueue("f", `{"task_id":"distant","delay":"5 years"}`)
	// So many that a read must look beyond its first window.
	s.exec("SELECT reparto_outbox.send('distant', 'message', 'waits', 'same') FROM generate_series(1, 1100)")
	s.enqueue("f", `{"task_id":"near"}`)
	s.send("near", "passes")
	s.relay()
	s.leavesSignals(strings.TrimSpace(strings.Repeat("waits ", 1100)))
	s.leaves("distant=")
	command(t, cli.OK, "waiting: 0\nrefused: 0\nwaiting for a distant time: 1101", "status", s.url)
	s.exec("UPDATE reparto_outbox.task SET options = '{}', refusal = NULL")
	s.leavesSignals("")
	s.wantInbox("distant", "waits")
	s.wantInbox("near", "passes")
}

func TestSignals_RefusedForGood_StayWithTheirReasons(t *testing.T) {
	t.Parallel()
	s := newShop(t).inProcess()
	for _, id := range []string{"open", "ended"} {
		must(s.client.Enqueue(t.Context(), client.DurableTask{Function: "f", ID: id}))(t)
	}
	must(s.client.CancelTask(t.Context(), "ended"))(t)
	s.send("unknown", "a")
	s.send("ended", "b")
	s.exec("SELECT reparto_outbox.send('open', 'message', 'c', 'same')")
	s.exec("SELECT reparto_outbox.send('open', 'message', 'd', 'same')")
	s.exec(`SELECT reparto_outbox.enqueue('other', '', '{"id":"open"}'), reparto_outbox.send('open', 'message', 'e')`)
	s.send("open", "f")
	s.relay()
	s.leavesSignals("a=TASK_NOT_FOUND b=TASK_FINISHED d=SIGNAL_ID_CONFLICT e=EARLIER_TASK_REFUSED")
	s.wantInbox("open", "c f")
	command(t, cli.OK, "unknown  signal message", "status", s.url)
	command(t, cli.OK, `"signal":"message","signal_id":"same"`, "status", "--output", "json", s.url)

	must(s.client.Enqueue(t.Context(), client.DurableTask{Function: "f", ID: "unknown"}))(t)
	command(t, cli.OK, "sent again: 1", "retry", "--from", s.url, "unknown")
	command(t, cli.OK, "discarded: 4", "discard", "--from", s.url, "--all")
	s.leavesSignals("")
	s.wantInbox("unknown", "a")
}

func TestSignals_BalancerDown_WaitForIt(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShop(t)
	s.address = testkit.FreePort(t)
	s.send("unknown", "a")
	log, _ := s.relay()
	testkit.Eventually(t, "the relay warns", func() bool { return strings.Contains(log.String(), "signals wait") })
	s.leavesSignals("a")
	s.startBalancer("--grpc", s.address)
	s.leavesSignals("a=TASK_NOT_FOUND")
}

func TestSend_InvalidArguments_FailTheStatement(t *testing.T) {
	s := newShop(t)
	for arguments, want := range map[string]string{
		`NULL, 'message'`:                      "invalid task ID NULL",
		`'a b', 'message'`:                     "invalid task ID 'a b'",
		`'a', NULL`:                            "invalid signal: give its name",
		`'a', ''`:                              "invalid signal: give its name",
		`'a', repeat('x', 129)`:                "invalid option signal:",
		`'a', 'message', '', E'\n'`:            "invalid option signal_id:",
		`'a', 'message', NULL`:                 "invalid value NULL",
		`'a', 'message', repeat('x', 3145729)`: "give at most 3 MiB",
	} {
		_, err := s.db.Exec(t.Context(), "SELECT reparto_outbox.send("+arguments+")")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("send(%s): got %v, want %q", arguments, err, want)
		}
	}
	s.exec(`SELECT reparto_outbox.send_bytes('a@child-0123456789ab-0123456789abcdef', 'message', 'to a child')`)
	s.enqueue("signal", `{"task_id":"function"}`)
	s.leavesSignals("to a child")
	s.leaves("function")
}

func TestSignals_OutboxOfAnEarlierRelease_AreRefusedUntilItsUpgrade(t *testing.T) {
	t.Parallel()
	s, role := emptyShop(t).inProcess(), fmt.Sprint("signals", time.Now().UnixNano())
	s.exec(earlierSchema(t, 3))
	s.exec(fmt.Sprintf(`CREATE ROLE %[1]s LOGIN; CREATE ROLE %[1]s_app; GRANT USAGE ON SCHEMA reparto_outbox TO PUBLIC;
		GRANT SELECT, UPDATE, DELETE ON reparto_outbox.task TO %[1]s;
		GRANT EXECUTE ON FUNCTION reparto_outbox.enqueue, reparto_outbox.enqueue_bytes TO %[1]s_app`, role))
	row := must(client.OutboxSignal("a", client.Signal{Name: "message", Value: []byte("first")}))(t)
	_, err := s.db.Exec(t.Context(), client.OutboxSQL, row.Args()...)
	if err == nil || !strings.Contains(err.Error(), `invalid option "signal"`) {
		t.Errorf("before the upgrade: %v", err)
	}
	log, _ := s.relay("--from", strings.Replace(s.url, "reparto@", role+"@", 1))
	s.enqueue("f", `{"task_id":"a"}`)
	s.leaves("")

	command(t, cli.OK, "from version 3 to 8", "install", s.url)
	s.exec("SET ROLE " + role + "_app")
	s.exec(client.OutboxSQL, row.Args()...)
	s.send("a", "second")
	s.exec("SET ROLE " + role)
	for _, call := range []string{`send('a', 'message')`, `add_signal('', '{"task_id":"a","signal":"message"}')`} {
		_, err := s.db.Exec(t.Context(), "SELECT reparto_outbox."+call)
		if err == nil || !strings.Contains(err.Error(), "permission denied") {
			t.Errorf("%s without the right to enqueue: %v", call, err)
		}
	}
	s.exec("RESET ROLE")
	s.leavesSignals("")
	s.wantInbox("a", "first second")

	s.exec("REVOKE ALL ON reparto_outbox.signal FROM " + role)
	s.enqueue("f", `{"task_id":"b"}`)
	s.leaves("")
	testkit.Eventually(t, "the relay warns", func() bool { return strings.Contains(log.String(), "are not relayed") })
}

func TestOutboxSignal_ByEachRelay_Arrives(t *testing.T) {
	s, b, ctx := newShop(t), repartotest.Start(t), t.Context()
	s.address, s.client = b.Address(), b.Client()
	row := func(value string) client.Row {
		return must(client.OutboxSignal("a", client.Signal{Name: "año", Value: []byte(value)}))(t)
	}
	b.Relay(ctx, must(client.OutboxRow(ctx, client.DurableTask{Function: "f", ID: "a"}))(t), row("one"))
	s.exec(client.OutboxSQL, row("two").Args()...)
	b.RelayQuery(ctx, must(s.db.Query(ctx, repartotest.TakeOutboxSignalsSQL))(t))
	s.exec(client.OutboxSQL, row("\x00\xff").Args()...)
	s.exec(client.OutboxSQL, must(client.OutboxSignal("a", client.Signal{Name: "empty"}))(t).Args()...)
	s.relay()
	s.leavesSignals("")
	s.wantInbox("a", "one two \x00\xff ")
	if _, err := client.OutboxSignal("a", client.Signal{Name: "m", Value: make([]byte, 3<<20+1)}); err == nil {
		t.Error("a value above the limit is accepted")
	}
}

func TestSend_IntegersUUIDsAndJSON_BecomeTexts(t *testing.T) {
	s := newShop(t)
	const id = "0193f6a2-7c1e-7d30-8a55-3b1f0c9e4d21"
	for call, want := range map[string]string{
		`send(7, 'm')`:                             "7||",
		`send('7', 'm', '{"a":1}', NULL)`:          `7|{"a":1}|`,
		`send('a', 'm', '{"a":1}'::jsonb)`:         `a|{"a": 1}|`,
		`send(7::smallint, 'm', to_json(1), 31)`:   "7|1|31",
		`send('a'::varchar, 'm', 'v', 31::bigint)`: "a|v|31",
		`send(7, 'm', signal_id => 'x')`:           "7||x",
		`send('ID'::uuid, 'm', 'v', 'ID'::uuid)`:   id + "|v|" + id,
		`send_bytes(7, 'm', 'v', 31)`:              "7|v|31",
	} {
		s.exec("DELETE FROM reparto_outbox.signal; SELECT reparto_outbox." + strings.ReplaceAll(call, "ID", id))
		got := s.text("SELECT concat_ws('|', task_id, encode(value, 'escape'), signal_id) FROM reparto_outbox.signal")
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", call, got, want)
		}
	}
}

func TestSignals_TheirTableFails_TasksAreNotSentAgain(t *testing.T) {
	t.Parallel()
	s := newShop(t).inProcess()
	s.exec("ALTER TABLE reparto_outbox.signal ADD CHECK (refusal IS NULL); SELECT reparto_outbox.send('nobody', 'paid')")
	s.enqueue("f", "{}")
	log, _ := s.relay()
	log.WaitFor(t, "violates check constraint")
	s.leaves("")
}
