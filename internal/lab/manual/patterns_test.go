//go:build unix

package manual

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"reparto/client"
	"reparto/internal/test/testkit"
)

func (e *example) signal(id, name, value string) {
	e.must(e.client.Send(e.ctx, id, client.Signal{Name: name, Value: []byte(value)}))
}

// outcome waits for a result, and drops the quotes that Go's JSON gives a text.
func (e *example) outcome(id string) string {
	e.Helper()
	out, err := e.client.Wait(e.ctx, id)
	noError(e.T, err)
	return strings.Trim(string(out.Result), `"`)
}

func checkApprovalPattern(e *example) {
	rejected, approved := e.enqueue("expense", "1"), e.enqueue("expense", "2")
	e.signal(rejected, "reject", "why")
	e.signal(rejected, "approve", "")
	e.signal(approved, "approve", "")
	e.signal(approved, "reject", "why")
	e.work()
	e.equal(e.outcome(rejected), "rejected: why")
	e.equal(e.outcome(approved), "approved")
	e.equal(e.outcome(e.enqueue("expense", "3")), "no answer")
	e.equal(slices.Sorted(slices.Values(e.calls("notify", 4)))[3:], "[payroll 2]")
}

func checkEscalationPattern(e *example) {
	before := len(e.calls("notify", 0))
	id := e.enqueue("refund", "1")
	asked := e.calls("notify", before+2)[before:]
	question := strings.TrimPrefix(asked[0], "team ")
	e.equal(asked[1], "manager "+question)
	e.must(e.client.Answer(e.ctx, question, []byte("yes")))
	e.equal(e.outcome(id), "yes")
}

func checkSagaPattern(e *example) {
	e.serve("unbook", 1)
	e.on("book", func(_ context.Context, booking string) (any, error) {
		if booking == "2/hotel" {
			return nil, errDown
		}
		return nil, nil
	})
	e.equal(e.outcome(e.enqueue("trip", "1")), "booked")
	e.finish(e.enqueue("trip", "2"), client.Failed)
	e.equal(slices.Sorted(slices.Values(e.calls("unbook", 2))), "[2/flight 2/hotel]")
}

func checkWebhookPattern(e *example) {
	id := e.enqueue("checkout", "1")
	reference := strings.Fields(e.calls("beginPayment", 1)[0])[1]
	for range 2 {
		e.call("onWebhook", map[string]string{"id": "e1", "reference": reference, "status": "ok"})
		e.equal(e.outcome(id), "ok")
	}
}

func checkLimitPattern(e *example) {
	e.call("limitImports")
	var states []client.State
	for number := range 4 {
		states = append(states, e.task(e.call("startImport", "acme", number)).State)
	}
	e.equal(states, "[QUEUED QUEUED QUEUED SCHEDULED]")
}

func checkCartPattern(e *example) {
	for event, change := range [][2]string{{"remove", "b"}, {"add", "a"}, {"add", "b"}, {"remove", "a"}} {
		e.call("changeCart", "cart", change[0], change[1], fmt.Sprint(event))
	}
	testkit.Eventually(e, "the cart has all changes", func() bool { return e.call("readCart", "cart") == `["b"]` })
	e.call("changeCart", "cart", "add", "a", "1") // a repeated event
	if e.language == "python" {
		e.signal("cart", "add", "\xff") // no str
	}
	e.signal("cart", "order", "")
	e.equal(e.outcome("cart"), `["b"]`)
}

func checkPublishPattern(e *example) {
	for range 2 {
		e.call("publish", "user.created", "e1", "ada")
		e.equal(len(e.tasks(client.Filter{Function: "mail.welcome"})), 1)
		e.equal(len(e.tasks(client.Filter{Function: "crm.add"})), 1)
	}
}

func checkEndlessPattern(e *example) {
	e.on("checkFeed", func(_ context.Context, cursor string) (any, error) {
		n, err := strconv.Atoi(cursor)
		return n + 1, err
	})
	e.work()
	e.serve("unsubscribe", 1)
	e.call("startWatch", "feed")
	e.equal(e.calls("checkFeed", 5)[:5], "[0 1 2 3 4]")
	e.equal(e.task("feed-end").State, client.Scheduled)
	e.must(e.client.CancelTask(e.ctx, "feed"))
	e.equal(e.calls("unsubscribe", 1), "[feed]")
	checkCartPattern(e)
}
