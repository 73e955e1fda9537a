//go:build unix

package manual

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/worker"
)

var workflowGuides = []guide{
	{
		"docs/guides/workflows.md", []string{"createAccount int", "sendTips", "charge", "importPage int", "notify"},
		inTurn(checkWorkflows, checkDeterminism),
	},
	{"docs/guides/child-workflows.md", []string{"resizePhoto int", "listPhotos []int", "post"}, checkChildren},
	{"docs/guides/signals.md", []string{"reply", "beginPayment", "mailNotes"}, checkSignals},
	{"docs/guides/signals.md#human-approval", []string{"mailApprover", "pay", "notify"}, checkHumanApproval},
	{"docs/guides/workflow-errors.md", []string{"askBank", "sendInvoice", "book", "charge"}, checkCompensation},
	{"docs/guides/workflow-errors.md#repair-a-run", nil, checkRepairs},
	{"docs/guides/changing-code.md", []string{"notify", "cutoff int", "deployed int"}, checkChangingCode},
	{"docs/guides/long-running-workflows.md", []string{"checkFeed int"}, checkEndlessPattern},
	{"docs/guides/job-dependencies.md", nil, checkDependencies},
	{"docs/guides/output.md", []string{"writePage string"}, checkOutput},
	{"docs/guides/temporal.md", []string{"reserve", "ship string"}, checkTemporal},
}

// returnsInTurn is like returns, with a value for each call. The last value repeats.
func (e *example) returnsInTurn(function string, values ...any) {
	var calls atomic.Int64
	e.on(function, func(context.Context, string) (any, error) {
		value := values[min(int(calls.Add(1)), len(values))-1]
		err, _ := value.(error)
		return value, err
	})
}

func checkWorkflows(e *example) {
	e.work()
	e.returns("createAccount", 70)
	for range 2 {
		e.equal(e.call("onboardUser", 7), 70)
	}
	e.equal(e.calls("createAccount", 1), "[7]")
	e.equal(e.calls("sendTips", 1), "[70]")
	checkOutage(e)

	e.returnsInTurn("charge", errDown, true)
	e.outcome(e.enqueue("bill", "1"))
	charges := e.calls("charge", 2)
	e.equal(charges[1], charges[0])
	e.equal(len(strings.Fields(charges[0])[1]), 32)

	e.returnsInTurn("importPage", 10, errDown, 5, 0)
	e.finish(e.enqueue("import", ""), client.Succeeded)
	e.equal(e.calls("importPage", 4), "[0 10 10 15]")
}

// checkOutage lets the last step fail ten times. It skips the backoffs, which add up to a quarter of an hour.
func checkOutage(e *example) {
	e.returnsInTurn("sendTips", append(slices.Repeat([]any{errDown}, 10), true)...)
	e.equal(string(e.finish(e.call("startOnboarding", 8), client.Succeeded).Result), 70)
	e.equal(e.calls("createAccount", 2), "[7 8]")
	e.equal(len(e.calls("sendTips", 0)), 12)
}

func checkChildren(e *example) {
	e.work()
	e.on("resizePhoto", func(_ context.Context, photo string) (any, error) {
		if photo == "13" {
			return nil, errDown
		}
		return strconv.Atoi(photo + "0")
	})
	e.returns("listPhotos", []int{3, 1, 2})
	e.equal(e.outcome(e.enqueue("avatar", "1")), 10)
	e.equal(e.outcome(e.enqueue("album", "1")), "[30,10,20]")
	e.equal(e.outcome(e.enqueue("gallery", "[1,13,2]")), "[13]")
	failure, ok := errors.AsType[*client.TaskError](e.finish(e.enqueue("avatar", "13"), client.Failed).Err)
	e.equal(ok, true)
	e.equal(failure.Reason, "DEPENDENCY_FAILED")

	e.must(admin.New(e.client).Pause(e.ctx, "resize"))
	parent := e.enqueue("upload", "4")
	e.outcome(parent)
	e.must(admin.New(e.client).Resume(e.ctx, "resize"))
	e.equal(e.outcome(e.tasks(client.Filter{ParentID: new(parent)})[0].ID), 40)

	release := e.hold("post")
	id := e.enqueue("share", "1")
	e.equal(slices.Sorted(slices.Values(e.calls("post", 2))), "[blog 1 shop 1]")
	release()
	e.outcome(id)
	checkFirstChild(e)
}

func checkFirstChild(e *example) {
	e.on("resizePhoto", func(ctx context.Context, photo string) (any, error) {
		switch photo {
		case "2":
			return 20, nil
		case "13":
			return nil, errDown
		}
		<-ctx.Done()
		return nil, ctx.Err()
	})
	parent := e.enqueue("preview", "[1,2]")
	e.equal(e.outcome(parent), 20)
	var states []client.State
	for _, child := range e.tasks(client.Filter{ParentID: new(parent)}) {
		_, _ = e.client.Wait(e.ctx, child.ID) // a cancelled child returns an error; its state is checked below
		states = append(states, e.task(child.ID).State)
	}
	e.equal(slices.Contains(states, client.Cancelled), true)
	e.finish(e.enqueue("preview", "[1,13]"), client.Failed)
}

func checkSignals(e *example) {
	e.call("say", 7, "a")
	e.call("say", 7, "b")
	e.enter("send")
	e.contains(e.enter("get"), "message")
	e.work()
	e.outcome("chat-7")
	e.equal(e.calls("reply", 3), "[7 a 7 b 7 Where is my parcel?]")
	checkWebhookPattern(e)
	checkDigest(e)
}

func checkDigest(e *example) {
	e.must(admin.New(e.client).Pause(e.ctx, "digest"))
	id := e.enqueue("digest", "7")
	e.signal(id, "other", "paid")
	payload := id
	if e.language != "python" {
		payload = strconv.Quote(id)
	}
	e.outcome(e.enqueue("announce", payload))

	release := e.hold("mailNotes")
	e.must(admin.New(e.client).Resume(e.ctx, "digest"))
	e.equal(e.calls("mailNotes", 1)[0], `7 ["paid","shipped"]`)
	refusesWith := func(reason string) {
		e.Helper()
		_, err := e.client.Send(e.ctx, id, client.Signal{Name: "note"})
		refusal, ok := errors.AsType[*client.Error](err)
		e.equal(ok, true)
		e.equal(refusal.Reason, reason)
	}
	refusesWith("INBOX_CLOSED")
	release()
	e.outcome(id)
	refusesWith("TASK_FINISHED")
}

func checkHumanApproval(e *example) {
	checkApprovalPattern(e) // starts the worker
	checkEscalationPattern(e)
	for i, want := range []string{"ordered", "not ordered: REJECTED"} {
		id := e.enqueue("purchase", "40")
		e.call("decide", e.calls("mailApprover", i+1)[i], want == "ordered")
		e.equal(e.outcome(id), want)
	}
	e.equal(e.calls("pay", 1), "[40]")

	e.enter("enqueue")
	e.contains(e.enter("list"), "ok-7")
	e.contains(e.enter("get"), "refund 40 EUR")
	e.enter("answer")
	e.equal(e.outcome("ok-7"), "yes")
}

func checkCompensation(e *example) {
	e.work()
	e.outcome(e.enqueue("collect", "1"))
	e.equal(e.calls("askBank", 1), "[1]")
	e.equal(e.calls("sendInvoice", 1), "[1]")
	checkSagaPattern(e)

	e.returns("charge", errDown)
	id := e.finish(e.enqueue("buy", "9"), client.Failed).ID
	e.returns("charge", true)
	e.outcome(e.tasks(client.Filter{ParentID: new(id)})[0].ID)
	_, _, err := e.client.RetryTaskWith(e.ctx, id, client.RetryOptions{From: "reserve"})
	noError(e.T, err)
	e.equal(e.outcome(id), "sold")
	keys := e.calls("charge", 2)
	e.equal(keys[len(keys)-1], keys[0])
}

// serveOrders runs the workflow that the page on repairs describes. It can't ship to "nowhere".
func serveOrders(e *example) {
	order := func(ctx context.Context, _ worker.Task) ([]byte, error) {
		err := worker.Do(ctx, "reserve", func(ctx context.Context) error {
			_, err := e.answer(ctx, request{Name: "reserve"})
			return err
		})
		if err != nil {
			return nil, err
		}
		address, err := worker.Receive(ctx, "address", "address")
		if err != nil {
			return nil, err
		}
		tries := worker.StepOptions{Attempts: 2, Backoff: time.Hour}
		return address, worker.DoWith(ctx, "ship", tries, func(ctx context.Context) error {
			_, err := e.answer(ctx, request{Name: "ship"})
			if string(address) == "nowhere" {
				return worker.Fail("NO_ADDRESS", errors.New("no such place"))
			}
			return err
		})
	}
	e.balancer.Work(worker.Handlers{"order": order}, worker.Options{})
}

func checkRepairs(e *example) {
	const id = "order-7"
	failsAfter := func(reservations, shipments int) {
		e.Helper()
		e.finish(id, client.Failed)
		e.equal(len(e.calls("reserve", 0)), reservations)
		e.equal(len(e.calls("ship", 0)), shipments)
	}
	e.must(e.client.Enqueue(e.ctx, client.DurableTask{ID: id, Function: "order"}))
	e.signal(id, "address", "nowhere")
	e.signal(id, "address", "home")
	serveOrders(e)
	failsAfter(1, 1)
	for _, command := range []string{"get", "explain", "tree"} {
		e.contains(e.enter(command), "ship")
	}
	e.enter("--parent")
	e.enter("retry order-7")
	failsAfter(1, 2)
	e.call("resume", id)
	failsAfter(1, 3)
	e.call("reset", id)
	failsAfter(2, 4)
	e.contains(e.enter("--dry-run"), "repeats what has succeeded: reserve")
	e.enter("--from reserve")
	failsAfter(3, 5)

	e.returnsInTurn("ship", errDown, true)
	e.enter("--drop-signal")
	e.calls("ship", 6)
	e.suspended(id)
	e.enter("run-now")
	e.equal(e.outcome(id), "home")
}

// checkDeterminism needs the worker that checkWorkflows has started.
func checkDeterminism(e *example) {
	id := e.suspended(e.enqueue("trial", "1")).ID
	firstPassEnded := time.Now().UnixMilli()
	e.signal(id, "subscribe", "")
	e.outcome(id)
	began, err := strconv.ParseInt(strings.TrimPrefix(e.calls("notify", 1)[0], "billing "), 10, 64)
	noError(e.T, err)
	e.equal(began <= firstPassEnded, true)
}

func checkWorkflowTests(e *example) {
	e.equal(e.start("trial_test.go", "test_trial.py", "trial.test.ts").Exit(), 0)
}

func checkDependencies(e *example) {
	e.work()
	e.equal(e.outcome(e.call("squareTwice", 3)), 81)
	e.equal(e.outcome(e.call("sumSquares", []int{1, 2, 3})), 14)
	e.equal(e.outcome(e.call("sumSquares", []int{})), 0)
	ids := []string{e.enqueue("square", "2"), e.enqueue("square", "no number"), e.enqueue("square", "3")}
	e.equal(e.outcome(e.call("reportAfter", ids)), 1)

	for _, id := range []string{"upload-7:page", "upload-70:page"} {
		e.must(e.client.Enqueue(e.ctx, client.DurableTask{ID: id, Function: "ocr"}))
	}
	after := client.After{IDs: []string{"upload-7:page"}, Always: true}
	e.must(e.client.Enqueue(e.ctx, client.DurableTask{ID: "upload-7:book", Function: "report", After: after}))
	cancel := regexp.MustCompile("cancel --all [^`]+").FindString(readFile(e.T, e.source.page))
	command := append([]string{binaries.Path(e, "client")}, strings.Fields(cancel)...)
	e.equal(e.startProcess(e.T, e.balancer, command...).Exit(), 0)
	e.equal(len(e.tasks(client.Filter{State: client.Cancelled})), 2)
	e.equal(e.task("upload-70:page").State, client.Queued)
}

func checkOutput(e *example) {
	e.work()
	e.returnsInTurn("writePage", "draft", errDown, "one", "two")
	e.equal(e.call("readText", e.enqueue("story", "2")), "onetwo")
	e.contains(e.enter("reparto run"), "twotwo")
	e.contains(e.enter("reparto output"), "twotwo")

	e.balancer.Work(worker.Handlers{"steps": emitInTwoSteps}, worker.Options{})
	e.equal(e.call("readSteps", e.enqueue("steps", "")), "24")
}

// emitInTwoSteps emits the number of each try. The first try of each step fails.
func emitInTwoSteps(ctx context.Context, _ worker.Task) ([]byte, error) {
	tries := 0
	emit := func(ctx context.Context) error {
		tries++
		err := worker.Emit(ctx, fmt.Append(nil, tries))
		if tries%2 == 1 {
			return errDown
		}
		return err
	}
	twice := worker.StepOptions{Attempts: 2, Backoff: time.Millisecond}
	return nil, errors.Join(worker.DoWith(ctx, "a", twice, emit), worker.DoWith(ctx, "b", twice, emit))
}

func checkCallbacks(e *example) {
	table := openJobTable(e)
	checkJobTable(table)
	e.enter("enqueue")
	table.ends("order-7", "SUCCEEDED")
	e.equal(e.task(table.callback("order-7")).Metadata["user"], "bob")
}

func checkTemporal(e *example) {
	e.work()
	e.serve("release", 1)
	e.returns("ship", "shipped")
	e.enter("enqueue")
	e.enter("send")
	e.equal(e.outcome("order-7"), "shipped")
	e.must(e.client.CancelTask(e.ctx, e.suspended(e.enqueue("order", "43")).ID))
	e.equal(e.calls("release", 1), "[43]")
}
