//go:build unix

package compat

import (
	"errors"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// 0.2.0 knows neither the columns nor the indexes of listings, before or after they are added.
func TestList_TasksOfTheSecondReleaseOnTheSameDatabase_AreListedByTimeAndKey(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	flags := []string{"--store", servers.SharedPostgres(t).Database(t)}
	old := startNode(t, released(t, "2fe0fd13"), "old", flags)
	run := func(n *node, id string) {
		must(n.client.Enqueue(t.Context(), client.DurableTask{ID: id, Function: n.name, Key: "k"}))(t)
		must(n.client.Wait(t.Context(), id))(t)
	}
	run(old, "c")
	next := startNode(t, today(t), "new", append(flags, "--failed-retention", "7d"))
	run(next, "a")
	run(old, "d")
	must(old.client.Enqueue(t.Context(), client.DurableTask{ID: "b", Function: "f", Key: "k", Delay: time.Hour}))(t)

	list := func(n *node, order client.Order, f client.Filter) (string, error) {
		var ids strings.Builder
		tasks, _, err := n.client.ListPage(t.Context(), f, client.PageOptions{Order: order})
		for _, task := range tasks {
			ids.WriteString(task.ID)
		}
		return ids.String(), err
	}
	if ids, err := list(old, client.ByID, client.Filter{}); ids != "dcba" {
		t.Errorf("the old balancer lists %q, %v", ids, err)
	}
	_, err := old.client.DeleteTasks(t.Context(), client.Filter{Key: "other"}, client.BulkOptions{})
	if refusal, is := errors.AsType[*client.Error](err); !is || refusal.Reason != string(reason.FeatureMissing) {
		t.Errorf("a deletion by key at the old balancer: %v", err)
	}
	stop(t, old.balancer.Process)
	testkit.Eventually(t, "the orders are announced", func() bool { _, err := list(next, client.ByEnqueued, client.Filter{}); return err == nil })
	for order, want := range map[client.Order]string{client.ByEnqueued: "bdac", client.ByFinished: "dac"} {
		if ids, err := list(next, order, client.Filter{Key: "k"}); ids != want {
			t.Errorf("in the order %s: %q, %v; want %s", order, ids, err, want)
		}
	}
}
