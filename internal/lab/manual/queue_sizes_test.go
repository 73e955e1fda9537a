//go:build unix

package manual

import (
	"context"
	"errors"
	"strings"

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
	checkLists(e)
}

func checkLists(e *example) {
	e.returns("charge", errors.New("HTTP 402"))
	e.serve("charge", 1)
	declined := e.finish(e.enqueue("charge", ""), client.Failed).ID
	ofAcme, err := e.client.Enqueue(e.ctx, client.DurableTask{Function: "export", Key: "acme"})
	noError(e.T, err)

	byError, byKey := e.enter("--error-message"), e.enter("--key")
	e.contains(byError, declined)
	e.contains(byKey, ofAcme)
	e.equal(strings.Contains(byError, ofAcme) || strings.Contains(byKey, declined), false)
}
