//go:build unix

package embedded_test

import (
	"context"
	"testing"

	"reparto"
	"reparto/client"
	"reparto/worker"
)

func TestWarnings_OfTheClientAndOfHandlers_GoToTheLogOfOptions(t *testing.T) {
	t.Parallel()
	b, log := startWithLog(t, reparto.Options{Store: "memory:"})
	deleteQueued := func(ctx context.Context, c *client.Client, function string) error {
		_, err := c.DeleteTasks(ctx, client.Filter{Function: function, State: client.Queued}, client.BulkOptions{})
		return err
	}
	check(t, deleteQueued(t.Context(), b.Client(), "outside"))
	work(t, b, worker.Handlers{"purge": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		return nil, deleteQueued(ctx, client.FromContext(ctx), "inside")
	}})
	_, err := b.Client().Run(patient(t), client.DurableTask{Function: "purge"})
	check(t, err)
	log.WaitFor(t, "nothing is deleted.*function=outside")
	log.WaitFor(t, "nothing is deleted.*function=inside")
}
