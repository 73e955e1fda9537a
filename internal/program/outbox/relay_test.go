//go:build unix

package outbox

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func TestRelay_OnlyCommittedRows_BecomeTasks(t *testing.T) {
	t.Parallel()
	s := newShop(t).startBalancer()
	s.url = strings.Replace(s.url, "127.0.0.1:"+servers.SharedPostgres(t).Port, servers.SharedPostgres(t).Pooler(t, "transaction"), 1)
	s.relay()
	s.relay()
	late := s.connect()
	must(late.Exec(t.Context(), `BEGIN; SELECT reparto_outbox.enqueue('f', '', '{"task_id":"late"}')`))(t)
	s.exec(`BEGIN; SELECT reparto_outbox.enqueue('f', '', '{"task_id":"rolled-back"}'); ROLLBACK;
		BEGIN; SELECT reparto_outbox.enqueue('f', 'añ', '{"task_id":"kept"}');
		SAVEPOINT s; SELECT reparto_outbox.enqueue('f', '', '{"task_id":"undone"}'); ROLLBACK TO s; COMMIT`)
	s.leaves("")
	// Later rows pass a transaction that stays open.
	for pace, until := time.Tick(time.Second), time.Now().Add(testkit.Scale(0, 20*time.Second)); time.Now().Before(until); <-pace {
		s.enqueue("f", `{"task_id":"again"}`)
		s.leaves("")
	}
	s.enqueue("f", `{"task_id":"again"}`)
	must(late.Exec(t.Context(), "COMMIT"))(t)
	s.leaves("")
	if got := s.tasks(); !slices.Equal(got, []string{"late", "kept", "again"}) || string(s.task("kept").Payload) != "añ" {
		t.Errorf("the tasks are %v", got)
	}
}

func TestRelay_Delay_CountsFromTheStatement(t *testing.T) {
	s := newShop(t).startBalancer()
	s.enqueue("f", `{"task_id":"a","delay":"7200s"}`)
	s.exec("UPDATE reparto_outbox.task SET created_at = created_at - interval '1 hour'")
	s.relay()
	s.leaves("")
	if got := s.task("a"); got.RunAt.Sub(got.Enqueued).Round(time.Hour) != time.Hour {
		t.Errorf("it was enqueued at %v, and runs at %v", got.Enqueued, got.RunAt)
	}
}

// authFile returns the file of a principal that may submit for f and g. Its token is "secret".
func authFile(t *testing.T) string {
	return writeFile(t, fmt.Sprintf(`principals: [{name: shop, tokens: ["sha256:%x"], submit: [f, g]}]`, sha256.Sum256([]byte("secret"))))
}

func writeFile(t *testing.T, text string) string {
	name := filepath.Join(t.TempDir(), "file")
	must(0, os.WriteFile(name, []byte(text), 0o600))(t)
	return name
}

func TestRelay_RefusedForGood_KeepsTheRowAndContinues(t *testing.T) {
	s := newShop(t).startBalancer("--auth", authFile(t), "--max-payload", "64KiB", "--max-message", "1200KiB").dial(client.WithToken("secret"))
	s.enqueue("f", `{"task_id":"taken"}`)
	s.enqueue("g", `{"task_id":"taken"}`)
	s.exec(`INSERT INTO reparto_outbox.task (id, function, payload, options) VALUES ('typo', 'f', '', '{"dealy\u001b":"1s"}')`) // as version 1 did
	s.enqueue("secret", `{"task_id":"forbidden"}`)
	s.exec(`SELECT reparto_outbox.enqueue('f', repeat('x', 2 << 20), '{"task_id":"huge"}')`)
	s.enqueue("f", `{"task_id":"fine"}`)
	s.relay("--token-file", writeFile(t, "secret"))
	s.leaves("taken=TASK_ID_CONFLICT typo=invalid options forbidden=MAY_NOT_SUBMIT huge=MESSAGE_TOO_LARGE")
	if out := command(t, cli.OK, "refused: 4", "status", s.url); !strings.Contains(out, "dealy") || strings.Contains(out, "\x1b") {
		t.Error(out)
	}
	command(t, cli.OK, `"refused_rows":4`, "status", "--output", "json", s.url)

	s.exec("UPDATE reparto_outbox.task SET options = '{}' WHERE id = 'typo'")
	command(t, cli.OK, "again: 1", "retry", "--from", s.url, "typo")
	command(t, cli.Failed, `"fine"`, "discard", "--from", s.url, "huge", "fine")
	s.leaves("taken=TASK_ID_CONFLICT forbidden=MAY_NOT_SUBMIT")
	command(t, cli.OK, "discarded: 2", "discard", "--from", s.url, "--all")
	if got := s.tasks(); !slices.Equal(got, []string{"typo", "taken", "fine"}) {
		t.Errorf("the tasks are %v", got)
	}
}

func TestRelay_WrongToken_RowsWaitAndTheRelaySaysSo(t *testing.T) {
	s := newShop(t).startBalancer("--auth", authFile(t))
	s.enqueue("f", `{"task_id":"a"}`)
	s.exec("UPDATE reparto_outbox.task SET created_at = created_at - interval '1 hour'")
	token := writeFile(t, "wrong")
	log, _ := s.relay("--token-file", token, "--http", "127.0.0.1:0")
	address := log.WaitFor(t, `listening for HTTP.*address=(\S+)`)[1]
	get := func(path string) string {
		resp := must(http.DefaultClient.Do(must(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+path, nil))(t)))(t)
		defer func() { _ = resp.Body.Close() }()
		return fmt.Sprintf("%d %s", resp.StatusCode, must(io.ReadAll(resp.Body))(t))
	}
	log.WaitFor(t, `the rows wait.*token`)
	metrics := get("/metrics")
	for _, want := range []string{"\nreparto_outbox_rows 1\n", "\nreparto_outbox_oldest_seconds 3", "\nreparto_outbox_refused_rows 0\n"} {
		if !strings.Contains(metrics, want) {
			t.Errorf("no %q in %s", want, metrics)
		}
	}
	if got := get("/readyz"); !strings.HasPrefix(got, "503") {
		t.Error(got)
	}
	must(0, os.WriteFile(token, []byte("secret"), 0o600))(t)
	s.leaves("")
	testkit.Eventually(t, "the relay is ready", func() bool { return get("/readyz") == "200 ready\n" })
	if metrics := get("/metrics"); !strings.Contains(metrics, "\nreparto_outbox_relayed_total 1\n") {
		t.Error(metrics)
	}
}

func TestRelay_QueueOfOneFunctionFull_OthersContinueAndDependentsWait(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShop(t).startBalancer("--max-function-keys", "1")
	s.enqueue("full", `{"task_id":"first","key":"1"}`)
	s.exec(`SELECT reparto_outbox.enqueue('full', '', '{"task_id":"many","key":"2"}') FROM generate_series(1, 1500)`)
	s.enqueue("full", `{"task_id":"a","key":"2"}`)
	s.enqueue("next", `{"task_id":"b","after":{"task_ids":["a"]}}`)
	s.enqueue("last", `{"task_id":"c","after":{"task_ids":["b"]}}`)
	s.enqueue("other", `{"task_id":"orphan","after":{"task_ids":["nobody"]}}`)
	s.enqueue("other", `{"task_id":"free"}`)
	s.relay()
	s.leaves(strings.Repeat("many ", 1500) + "a b c orphan=DEPENDENCY_NOT_FOUND")
	must(s.client.CancelTask(t.Context(), "first"))(t)
	s.leaves("orphan=DEPENDENCY_NOT_FOUND")
	if got := s.task("c"); got.Waiting == nil {
		t.Errorf("%+v", got)
	}
}

func TestRelay_RowRefusedInALine_LaterOnesOfItsKeyFollow(t *testing.T) {
	s := newShop(t).startBalancer()
	must(0, admin.New(s.client).SetFunctionLimits(t.Context(), "f", admin.FunctionLimits{KeyOrder: admin.StrictOrder}))(t)
	s.enqueue("other", `{"task_id":"taken"}`)
	s.enqueue("f", `{"task_id":"taken","key":"k"}`)
	s.enqueue("f", `{"task_id":"next","key":"k"}`)
	s.relay()
	s.leaves("taken=TASK_ID_CONFLICT")
	s.task("next")
}

func TestRelay_ManyRefusedRows_AreReadPast(t *testing.T) {
	s := newShop(t).startBalancer()
	s.exec(`INSERT INTO reparto_outbox.task (id, function, payload, options, refusal) SELECT 'r', 'f', '', '{}', 'X' FROM generate_series(1, 1001)`)
	s.enqueue("g", `{"task_id":"a"}`)
	s.enqueue("f", `{"task_id":"b","after":{"task_ids":["a"]}}`)
	s.relay()
	s.leaves(strings.TrimSpace(strings.Repeat("r=X ", 1001)))
}

func TestRelay_OneKeyAtItsLimit_OtherKeysContinue(t *testing.T) {
	t.Parallel()
	s := newShop(t).startBalancer()
	limits := admin.FunctionLimits{KeyMaxRunning: 1, OnLimit: admin.Refuse}
	must(0, admin.New(s.client).SetFunctionLimits(t.Context(), "f", limits))(t)
	s.enqueue("f", `{"task_id":"first","key":"busy"}`)
	s.exec(`SELECT reparto_outbox.enqueue('f', '', jsonb_build_object('task_id', 'many', 'key', 'busy')) FROM generate_series(1, 1100)`)
	s.enqueue("f", `{"task_id":"quiet","key":"quiet"}`)
	s.relay()
	s.leaves(strings.TrimSpace(strings.Repeat("many ", 1100)))
	s.task("quiet")
}

func TestRelay_LateRows_EndAsTheirTasksWouldHave(t *testing.T) {
	s := newShop(t).inProcess()
	for function, limits := range map[string]admin.FunctionLimits{"latest": {OnLimit: admin.KeepLatest}, "full": {KeyMaxRunning: 1, OnLimit: admin.Refuse}} {
		must(0, admin.New(s.client).SetFunctionLimits(t.Context(), function, limits))(t)
		s.enqueue(function, `{"task_id":"before-`+function+`","key":"k","ttl":"3h"}`)
		s.enqueue(function, `{"task_id":"`+function+`","key":"k","expire_time":"2020-01-01"}`)
	}
	s.enqueue("f", `{"task_id":"ttl","ttl":"30m","on_finish":"notify"}`)
	s.enqueue("f", `{"task_id":"delayed","ttl":"30m","delay":"50m"}`)
	s.enqueue("f", `{"task_id":"never","delay":"1d","expire_time":"0001-01-01Z"}`)
	s.enqueue("f", `{"task_id":"waiting","ttl":"30m","after":"delayed"}`)
	s.enqueue("f", `{"task_id":"dependent","after":"ttl"}`)
	s.enqueue("f", `{"task_id":"always","after":{"ids":["ttl"],"always":true}}`)
	s.exec("UPDATE reparto_outbox.task SET created_at = created_at - interval '1 hour'")
	s.relay()
	s.leaves("")
	for state, ids := range map[client.State]string{
		client.Expired: "latest full ttl never waiting", client.Cancelled: "dependent", client.Queued: "before-latest before-full delayed always",
	} {
		for id := range strings.FieldsSeq(ids) {
			testkit.Eventually(t, fmt.Sprint(id, " is ", state), func() bool { return s.task(id).State == state })
		}
	}
	s.task(s.task("ttl").CallbackID)
	must(s.client.RetryTask(t.Context(), "ttl"))(t)
	for id, want := range map[string]time.Duration{"delayed": 20 * time.Minute, "ttl": 30 * time.Minute} {
		if left := time.Until(s.task(id).ExpireAt); left.Round(10*time.Minute) != want {
			t.Errorf("%s expires in %v, want %v", id, left, want)
		}
	}
}
