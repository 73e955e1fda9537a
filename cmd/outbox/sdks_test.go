//go:build unix

package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/trace"

	"reparto/client"
	"reparto/internal/test/testkit"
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

// TestGuide_Programs_EnqueueWithTheirDrivers runs the guide's programs for Python and TypeScript.
func TestGuide_Programs_EnqueueWithTheirDrivers(t *testing.T) {
	testkit.Long(t)
	guide := string(must(os.ReadFile("../../docs/guides/outbox.md"))(t))
	for _, p := range []struct {
		name, language, need, dir, probe string
		interpreter                      []string
		changes                          *strings.Replacer
	}{
		{"psycopg", "python", "psycopg", "python", "import grpc, psycopg", []string{"/usr/bin/python3", "-c"}, strings.NewReplacer()},
		{"psycopg2", "python", "psycopg", "python", "import grpc, psycopg2", []string{"/usr/bin/python3", "-c"}, strings.NewReplacer("psycopg", "psycopg2")},
		{"node-postgres", "ts", "node", "typescript", `import "pg"; import "@reparto/sdk"`, []string{"node", "--input-type=module", "-e"}, strings.NewReplacer()},
	} {
		t.Run(p.name, func(t *testing.T) {
			interpret := func(program string) error {
				cmd := exec.CommandContext(t.Context(), p.interpreter[0], append(p.interpreter[1:], program)...)
				cmd.Dir = "../../sdk/" + p.dir
				if out, err := cmd.CombinedOutput(); err != nil {
					return fmt.Errorf("%w: %s", err, out)
				}
				return nil
			}
			if err := interpret(p.probe); err != nil {
				testkit.Missing(t, p.need, err)
			}
			s := newShop(t).startBalancer()
			s.exec("CREATE TABLE orders (id int)")
			s.relay()
			program := regexp.MustCompile("(?s)```" + p.language + "\n(.*?)```").FindStringSubmatch(guide)[1]
			must(0, interpret(strings.ReplaceAll(p.changes.Replace(program), "postgres:///shop", s.url)))(t)
			s.leaves("")
			if got := s.task("receipt-7"); strings.ReplaceAll(string(got.Payload), " ", "") != `{"order":7}` || got.Key != "acme" {
				t.Errorf("%+v", got)
			}
		})
	}
}
