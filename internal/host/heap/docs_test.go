package heap

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// documented returns the table for docs/operate/sizing.md.
func documented() string {
	size := func(n int) string {
		if n < mib {
			return fmt.Sprintf("%d KiB", n>>10)
		}
		return fmt.Sprintf("%d MiB", n/mib)
	}
	number := func(n int) string { return fmt.Sprint(n) }
	var b strings.Builder
	for _, row := range []struct {
		name string
		of   func(Limits) int
		text func(int) string
	}{
		{"the account", func(l Limits) int { return l.Account }, size},
		{"tasks that wait or run: `--max-bytes`", func(l Limits) int { return l.Tasks }, size},
		{"tasks that wait for one function: `--max-function-queued-bytes`", func(l Limits) int { return l.FunctionTasks }, size},
		{"durable tasks in memory: `--max-warm-tasks`", func(l Limits) int { return l.DurableTasks }, number},
		{"their payloads in memory: `--max-resident`", func(l Limits) int { return l.Resident }, size},
		{"tasks that `Enqueue` writes: `--max-enqueue-bytes`", func(l Limits) int { return l.Enqueues }, size},
		{"payloads read from disk at a time: `--store-reads`", func(l Limits) int { return l.Reads }, number},
		{"the store's tables and cache: `--store-memory`", func(l Limits) int { return l.Store }, size},
		{"outcomes kept under clients' own ids: `--max-kept-bytes`", func(l Limits) int { return l.Kept }, size},
		{"output that waits for the store: `--max-output-bytes`", func(l Limits) int { return l.Output }, size},
		{"unread outcomes of one client: `--max-outbox`", func(l Limits) int { return l.Outbox }, size},
		{"requests open on one connection: `--max-streams`", func(l Limits) int { return l.Streams }, number},
		{"received before it is read: `--stream-window`", func(l Limits) int { return l.Window }, size},
		{"heap above which large messages wait: `--intake-limit`", func(l Limits) int { return l.Intake }, size},
		{"memory limit of Go: `GOMEMLIMIT`", func(l Limits) int { return l.Heap }, size},
	} {
		b.WriteString("| " + row.name + " |")
		for memory := 256 * mib; memory <= 8*gib; memory *= 2 {
			b.WriteString(" " + row.text(row.of(Derive(memory))) + " |")
		}
		b.WriteString("\n")
	}
	return b.String()
}

func TestDerive_Limits_AreDocumented(t *testing.T) {
	raw, err := os.ReadFile("../../../docs/operate/sizing.md")
	if err != nil {
		t.Fatal(err)
	}
	if want := documented(); !strings.Contains(string(raw), want+"<!-- /limits -->") {
		t.Errorf("the table in docs/operate/sizing.md should have these rows:\n%s", want)
	}
}
