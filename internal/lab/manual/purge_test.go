//go:build unix

package manual

import (
	"context"
	"fmt"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// checkPurge checks the manual's example that cancels and deletes all waiting jobs of a function. It uses 150 jobs
// under 50 keys with strict order, where the first job of each key is queued, delayed, or waiting for a retry. A
// running job, and the jobs of a different function, must not be affected.
func checkPurge(e *example) {
	strict := admin.FunctionLimits{KeyOrder: admin.StrictOrder}
	noError(e.T, admin.New(e.client).SetFunctionLimits(e.ctx, "import", strict))
	enqueue := func(key int, payload string, delay time.Duration) string {
		task := client.DurableTask{Function: "import", Key: fmt.Sprint(key), Payload: []byte(payload), Delay: delay}
		id, err := e.client.Enqueue(e.ctx, task)
		noError(e.T, err)
		return id
	}
	started, release := make(chan struct{}), make(chan struct{})
	handle := func(ctx context.Context, t worker.Task) ([]byte, error) {
		if string(t.Payload) != "hold" {
			return nil, worker.Retry(errDown, time.Hour)
		}
		close(started)
		select {
		case <-release:
		case <-e.ctx.Done():
		}
		return nil, ctx.Err()
	}
	e.balancer.Work(worker.Handlers{"import": handle}, worker.Options{ID: "purged", Slots: 1})

	for key := range 10 {
		e.suspended(enqueue(key, "", 0))
		enqueue(10+key, "", time.Hour)
	}
	running := enqueue(50, "hold", 0)
	testkit.Receive(e, "the only slot is taken", started)
	for job := 20; job < 150; job++ {
		enqueue(job%50, "", 0)
	}
	otherQueued, otherCancelled := e.enqueue("other", ""), e.enqueue("other", "")
	e.must(e.client.CancelTask(e.ctx, otherCancelled))

	cancelled := e.call("purgeImports")
	close(release)
	e.equal(cancelled, 150)
	e.equal(len(e.tasks(client.Filter{Function: "import", State: client.Cancelled})), 150)
	e.finish(running, client.Succeeded)

	// Stop this check's worker, so that later "import" jobs go to the worker of the manual's example.
	e.must(admin.New(e.client).Drain(e.ctx, "purged"))

	e.enter("delete")
	e.equal(len(e.tasks(client.Filter{})), 3)
	e.equal(e.task(running).State, client.Succeeded)
	e.equal(e.task(otherQueued).State, client.Queued)
	e.equal(e.task(otherCancelled).State, client.Cancelled)
}
