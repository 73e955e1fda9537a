//go:build unix

package manual

import (
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/repartotest"
)

func TestChat_CommandForTheRetention_KeepsLaterChats(t *testing.T) {
	testkit.Long(t)
	b := repartotest.Start(t)
	e := &example{
		T: t, runner: &runner{}, source: source{guide: guide{page: "docs/guides/chat.md"}}, ctx: t.Context(),
		balancer: b, client: b.Client(), ran: map[string]bool{}, ownCalls: map[string][]string{},
	}
	earlier := e.enqueue("chat", "")
	e.enter("--default-retention")
	later := e.enqueue("chat", "")
	e.serve("chat", 1)
	for id, want := range map[string]time.Duration{earlier: 24 * time.Hour, later: 90 * 24 * time.Hour} {
		task := e.finish(id, client.Succeeded)
		e.equal(task.ForgetAt.Sub(task.Finished), want)
	}
}
