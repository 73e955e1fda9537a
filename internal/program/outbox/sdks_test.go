//go:build unix

package outbox

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"

	"reparto/client"
	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/repartotest"
	"reparto/worker"
)

func TestOutboxRow_Pgx_CarriesEveryFieldAndTheTrace(t *testing.T) {
	s := newShop(t).startBalancer()
	s.relay()
	var sent client.DurableTask
	testkit.Fill(t, &sent, "RunAt", "ExpireAt", "After")
	sent.Priority, sent.Backoff.Jitter, sent.Payload = 2, 0.5, []byte{0, 0xFF}
	ctx := trace.ContextWithSpanContext(t.Context(), trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}}))
	first := must(client.OutboxRow(ctx, sent))(t)
	second := must(client.OutboxRow(ctx, client.DurableTask{Function: "f", After: client.After{IDs: []string{first.ID}, Pipe: true}}))(t)
	s.exec(client.OutboxSQL, first.Args()...)
	s.exec(client.OutboxSQL, second.Args()...)
	s.leaves("")
	got := s.task(first.ID)
	if !strings.HasPrefix(got.Metadata["traceparent"], "00-01") || !s.task(second.ID).After.Pipe {
		t.Errorf("the metadata is %v, or the second task has no pipe", got.Metadata)
	}
	// The same task joins it only if its content is the same.
	if r := s.client.EnqueueAll(t.Context(), []client.DurableTask{sent})[0]; r.Err != nil || !r.Existed || got.Priority != 2 || got.MaxAttempts != sent.MaxAttempts {
		t.Errorf("%+v; the task is %+v", r, got)
	}
	if _, err := client.OutboxRow(ctx, client.DurableTask{Function: "f", Payload: make([]byte, 3<<20+1)}); err == nil {
		t.Error("a payload above the limit is accepted")
	}
}

func TestDrivers_StatementsOfTheGuide_InstallAndEnqueue(t *testing.T) {
	testkit.Long(t)
	read := func(name string) string { return string(must(os.ReadFile(name))(t)) }
	python, node := read("testdata/drivers.py"), read("testdata/drivers.mjs")
	statements := regexp.MustCompile("(?m)^\\| \\S+ \\| `(.*row\\..*)` \\|$").FindAllStringSubmatch(read("../../../docs/guides/transactions.md"), -1)
	if len(statements) == 0 || slices.ContainsFunc(statements, func(s []string) bool { return !strings.Contains(python+node, s[1]) }) {
		t.Errorf("the programs lack one of the guide's statements: %q", statements)
	}
	for _, p := range []struct {
		sdk, need, probe, program, ids, signalled string
		interpreter                               []string
	}{
		{
			sdk: "python", need: "psycopg", probe: "import grpc, psycopg, psycopg2, asyncpg, sqlalchemy", program: python,
			ids: "SQLAlchemy psycopg psycopg2 asyncpg codec", signalled: "asyncpg",
			interpreter: []string{"/usr/bin/python3", "-c"},
		},
		{
			sdk: "typescript", need: "node", probe: `import "knex"; import "@reparto/sdk"`, program: node,
			ids: "Knex postgres.js node-postgres", signalled: "node-postgres",
			interpreter: []string{"node", "--input-type=module", "-e"},
		},
	} {
		t.Run(p.sdk, func(t *testing.T) {
			interpret := func(args ...string) (string, error) {
				var problems strings.Builder
				cmd := exec.CommandContext(t.Context(), p.interpreter[0], slices.Concat(p.interpreter[1:], args)...)
				cmd.Dir, cmd.Stderr = "../../../sdk/"+p.sdk, &problems
				out, err := cmd.Output()
				if err != nil {
					err = fmt.Errorf("%w: %s", err, &problems)
				}
				return string(out), err
			}
			if _, err := interpret(p.probe); err != nil {
				testkit.Missing(t, p.need, err)
			}
			s := emptyShop(t).inProcess()
			if got := must(interpret(p.program, s.url, command(t, cli.OK, "", "sql")))(t); got != p.ids {
				t.Errorf("the fake has the tasks %q, want %q", got, p.ids)
			}
			s.relay()
			s.leaves("")
			s.leavesSignals("")
			s.wantInbox(p.signalled, "paid")
			for id := range strings.FieldsSeq(p.ids) {
				if got := s.task(id); string(got.Payload) != "\x00\xff" || got.Key != "café" {
					t.Errorf("%+v", got)
				}
			}
		})
	}
}

func TestOutboxGraphs_ByEachRelay_Run(t *testing.T) {
	s, b, ctx := newShop(t), repartotest.Start(t), t.Context()
	s.address, s.client = b.Address(), b.Client()
	b.Work(worker.Handlers{"f": func(_ context.Context, task worker.Task) ([]byte, error) {
		return fmt.Appendf(nil, "%s+%d", task.Payload, len(task.Inputs)), nil
	}}, worker.Options{})
	commit := func(rows []client.Row) {
		for _, row := range rows {
			s.exec(client.OutboxSQL, row.Args()...)
		}
	}
	for i, relay := range []func([]client.Row){
		func(rows []client.Row) { b.Relay(ctx, rows...) },
		func(rows []client.Row) {
			commit(rows)
			b.RelayQuery(ctx, must(s.db.Query(ctx, repartotest.TakeOutboxSQL))(t))
		},
		func(rows []client.Row) { commit(rows); s.relay() },
	} {
		f := client.DurableTask{Function: "f"}
		chain := must(client.OutboxChain(ctx, client.DurableTask{Function: "f", Payload: []byte("a")}, f))(t)
		join := must(client.OutboxMapJoin(ctx, f, [][]byte{{1}, {2}}, f))(t)
		if _, err := s.client.WaitForArrival(ctx, join[2].ID, time.Millisecond); err == nil || !strings.Contains(err.Error(), "outbox") {
			t.Errorf("before the commit: %v", err)
		}
		relay(slices.Concat(chain, join))
		for id, want := range map[string]string{chain[1].ID: "a+0+0", join[2].ID: "+2"} {
			must(s.client.WaitForArrival(ctx, id, time.Minute))(t)
			if got := must(s.client.Wait(ctx, id))(t); string(got.Result) != want {
				t.Errorf("relay %d: the result is %q, want %q", i, got.Result, want)
			}
		}
		s.leaves("")
	}
}
