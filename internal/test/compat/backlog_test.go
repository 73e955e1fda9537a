//go:build unix

package compat

import (
	"fmt"
	"testing"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// TestBacklog_JournalPassesThroughTheSecondRelease_NoColdTaskIsOverlooked: that release knows no cold
// tasks. It must load them all, and today's balancer must count them again afterwards.
func TestBacklog_JournalPassesThroughTheSecondRelease_NoColdTaskIsOverlooked(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	const tasks, group = 500, 100
	old, next := released(t, "2fe0fd13"), today(t)
	flags := []string{"--node", "a", "--store", servers.SharedPostgres(t).Database(t)}
	dial := func(b *balancer) *client.Client {
		c := must(client.Dial(b.address))(t)
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	b := next.startBalancer(t, anyPort, append(flags, "--max-warm-tasks", "200")...)
	var ids []string
	for c := dial(b); len(ids) < tasks; {
		all := make([]client.DurableTask, group)
		for i := range all {
			all[i] = client.DurableTask{Function: "echo", Payload: []byte("x")}
		}
		for _, e := range c.EnqueueAll(t.Context(), all) {
			check(t, e.Err)
			ids = append(ids, e.ID)
		}
	}
	stop(t, b.Process)

	b = old.startBalancer(t, anyPort, flags...)
	b.WaitLine(fmt.Sprintf(`durable tasks loaded.* tasks=%d `, tasks))
	if p := old.start(t, "client", append([]string{"cancel", "--balancer", b.address}, ids[300:310]...)...); p.Exit() != 0 {
		t.Fatal(p.Output())
	}
	stop(t, b.Process)

	b = next.startBalancer(t, anyPort, append(flags, "--max-warm-tasks", "200")...)
	b.WaitLine(fmt.Sprintf(`durable tasks loaded.* tasks=%d `, tasks-10))
	next.start(t, "worker", "--balancer", b.address)
	for _, id := range append(ids[:300:300], ids[310:]...) {
		b.await(id, succeeded)
	}
}
