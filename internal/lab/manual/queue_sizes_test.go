//go:build unix

package manual

import (
	"context"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

var queueSizeGuides = []guide{{page: "docs/guides/queue-sizes.md", check: checkQueueSizes}}

func checkQueueSizes(e *example) {
	e.equal(e.call("mailIsHealthy"), false)
	e.equal(e.call("pauseMail"), false)
	id := e.enqueue("mail.send", `"ana"`)
	send := func(context.Context, worker.Task, string) (string, error) { return "sent", nil }
	e.balancer.Work(worker.Handlers{"mail.send": worker.JSON(send)}, worker.Options{ID: "mailer"})
	testkit.Eventually(e, "the worker is listed", func() bool { return e.call("mailWorkers") == `["mailer"]` })
	e.equal(e.call("queueSizes"), `{"mail.send":1}`)

	e.equal(e.call("resumeMail"), true)
	e.finish(id, client.Succeeded)
	e.equal(e.call("mailIsHealthy"), true)

	e.contains(e.enter("functions"), "mail.send")
	e.contains(e.enter("workers"), "mailer")
	e.enter("pause")
	e.equal(e.call("pauseMail"), true)
	e.enter("resume")
	e.equal(e.call("resumeMail"), false)
}
