//go:build unix

package manual

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"reparto/client"
	"reparto/client/admin"
	"reparto/client/schedules"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/repartotest"
	"reparto/worker"
)

var jobGuides = []guide{
	{"docs/start/quickstart-go.md", nil, checkQuickstartGo},
	{"docs/start/quickstart-python.md", nil, checkQuickstart},
	{"docs/start/quickstart-typescript.md", nil, checkQuickstart},
	{"docs/guides/jobs.md", []string{"deliver", "addressOf string"}, checkJobs},
	{"docs/guides/retries.md", []string{"pushOrder", "postEvent int", "chargeCard"}, checkRetries},
	{"docs/guides/timeouts.md", []string{"download", "noteMinutes"}, checkTimeouts},
	{"docs/guides/delayed-jobs.md", []string{"isEncoded bool", "announce"}, checkDelayedJobs},
	{"docs/guides/cron-jobs.md", []string{"writeReport", "readFeed"}, checkCronJobs},
	{"docs/guides/timeouts.md#cancelling-jobs", []string{"importPage"}, checkCancelling},
	{"docs/guides/results.md", []string{"wordsOn int", "showState"}, checkResults},
	{"docs/guides/failed-jobs.md", []string{"alertTeam"}, checkFailedJobs},
	{"docs/guides/callbacks.md", []string{"insertJob", "saveOutcome", "writeExport"}, checkCallbacks},
	{"docs/guides/transactions.md", nil, checkTransactions},
	{"docs/guides/middleware.md", []string{"trackError", "bookCourier", "recordDuration"}, checkMiddleware},
	{"docs/guides/testing.md", nil, inTurn(checkTests, checkWorkflowTests)},
	{"docs/guides/graceful-shutdown.md", []string{"encodeVideo"}, checkGracefulShutdown},
	{"docs/guides/payloads.md", nil, checkPayloads},
}

var errDown = errors.New("the service is down")

// serve runs a function for which the page has no handler, as if the function were the reader's own. The
// tasks of its aliases count as its calls.
func (e *example) serve(function string, slots int, aliases ...string) {
	handle := func(ctx context.Context, t worker.Task) ([]byte, error) {
		_, err := e.answer(ctx, request{Name: function, Args: []any{strings.Trim(string(t.Payload), `"`)}})
		return nil, err
	}
	handlers := worker.Handlers{function: handle}
	for _, alias := range aliases {
		handlers[alias] = handle
	}
	e.balancer.Work(handlers, worker.Options{Slots: slots})
}

// pause returns how long a task waits after its latest attempt.
func (e *example) pause(id string) time.Duration {
	e.Helper()
	task := e.suspended(id)
	return task.RunAt.Sub(task.Attempts[len(task.Attempts)-1].Ended)
}

func (e *example) schedule(id string) schedules.Info {
	e.Helper()
	info, err := schedules.New(e.client).Get(e.ctx, id)
	noError(e.T, err)
	return info
}

// drain sends SIGTERM to a program, and waits until the worker of this function takes no more tasks.
func (e *example) drain(p *testkit.Process, function string) {
	p.Signal(syscall.SIGTERM)
	testkit.Eventually(e, "the worker drains", func() bool {
		for w, err := range admin.New(e.client).Workers(e.ctx, function) {
			noError(e.T, err)
			return w.Draining
		}
		return false
	})
}

// awaitCancel returns a channel that is closed when the only call of a function of the reader is cancelled.
func (e *example) awaitCancel(function string) <-chan struct{} {
	cancelled := make(chan struct{})
	e.on(function, func(ctx context.Context, _ string) (any, error) {
		<-ctx.Done()
		if e.ctx.Err() == nil {
			close(cancelled)
		}
		return nil, ctx.Err()
	})
	return cancelled
}

func checkTests(e *example) {
	tests := e.start("jobs_test.go", "test_jobs.py", "jobs.test.ts")
	e.equal(tests.Exit(), 0)
	tests.WaitLine(`--- PASS|[1-9] passed|pass [1-9]`)
}

func checkQuickstartGo(e *example) {
	p := e.start("main.go")
	p.WaitLine("mail to ada@example.com, attempt 2")
	p.WaitLine("Hello, Ada")
	p.Signal(syscall.SIGINT)
	e.equal(p.Exit(), 0)
	checkTests(e)
}

func checkQuickstart(e *example) {
	p := e.start("jobs.py", "worker.ts")
	app := e.start("app.py", "app.ts")
	e.equal(app.Exit(), 0)
	caller := e.start("call.py", "call.ts")
	e.equal(caller.Exit(), 0)
	e.contains(caller.Stdout(), "Hello, Ada")
	p.WaitLine("mail to ada@example.com, attempt 2")
	daily := e.schedule("daily")
	e.equal(daily.Next[0].UTC().Format("15:04"), "08:00")
	e.equal(daily.Task.MaxAttempts, 20)
	e.contains(string(daily.Task.Payload), "team@example.com")
	checkTests(e)
}

func checkJobs(e *example) {
	e.returns("addressOf", "dan")
	e.work()
	e.call("welcome", "ada")
	e.call("sendAll", []map[string]string{{"to": "bob", "text": "1"}, {"to": "cy", "text": "2"}})
	e.enqueue("invite", "7")
	e.enter("enqueue")
	mails := slices.Sorted(slices.Values(e.calls("deliver", 5)))
	e.equal(mails, []string{"ada Welcome", "ada@example.com Hello", "bob 1", "cy 2", "dan Join us"})
	checkPublishPattern(e)
}

func checkRetries(e *example) {
	e.returns("pushOrder", errDown)
	e.work()
	id := e.call("orderChanged", 7)
	e.equal(e.pause(id) > 3*time.Second, true)
	e.equal(e.finish(id, client.Failed).FailedAttempts, 10)

	e.returns("postEvent", 429)
	id = e.enqueue("webhook", "7")
	e.equal(e.pause(id).Round(time.Minute), 10*time.Minute)
	e.returns("postEvent", 410)
	gone := e.finish(id, client.Failed)
	e.equal(len(gone.Attempts), 2)
	e.equal(len(e.tasks(client.Filter{Reason: "GONE"})), 1)

	e.returns("chargeCard", errDown)
	id = e.enqueue("charge", "7")
	e.finish(id, client.Failed)
	e.equal(e.calls("chargeCard", 3), slices.Repeat([]string{"7 " + id}, 3))
}

func checkTimeouts(e *example) {
	cancelled := e.awaitCancel("download")
	e.work()
	task := e.task(e.call("crawlSoon", 7))
	e.equal(task.ExpireAt.Sub(task.Enqueued).Round(time.Minute), 10*time.Minute)
	e.equal(e.calls("noteMinutes", 1), "[2]")
	e.equal(e.calls("download", 1), "[7]")
	e.must(e.client.CancelTask(e.ctx, task.ID)) // stops the handler as a timeout does
	testkit.Receive(e, "the download stops", cancelled)
}

func checkDelayedJobs(e *example) {
	task := e.task(e.call("remindTomorrow", 7))
	e.equal(task.RunAt.Sub(task.Enqueued).Round(time.Minute), 24*time.Hour)
	when := time.Now().UTC().AddDate(0, 6, 0).Truncate(time.Second)
	e.equal(e.task(e.call("remindAt", 7, when)).RunAt.UTC(), when)
	e.equal(e.task(e.call("remindAt", 7, when.AddDate(-1, 0, 0))).State, client.Queued)
	e.call("moveReminder", task.ID, when)
	e.equal(e.task(task.ID).RunAt.UTC(), when)
	e.call("remindNow", task.ID)
	e.equal(e.task(task.ID).State, client.Queued)

	e.returns("isEncoded", false)
	e.work()
	id := e.enqueue("publish", "7")
	e.equal(e.pause(id).Round(time.Minute), 5*time.Minute)
	e.returns("isEncoded", true)
	e.equal(e.finish(id, client.Succeeded).FailedAttempts, 0)
	e.equal(e.calls("announce", 1), "[7]")
}

func checkCronJobs(e *example) {
	e.work()
	e.call("scheduleReport")
	e.contains(e.enter("list"), "30 2 * * *")
	e.contains(e.enter("get"), "America/New_York")
	e.enter("trigger")
	e.must(time.Parse(time.RFC3339, e.calls("writeReport", 1)[0]))
	e.enter("pause")
	e.call("scheduleReport")
	e.equal(e.schedule("nightly").Paused, true)
	e.enter("resume")
	e.equal(e.schedule("nightly").Paused, false)

	e.call("startSyncing", 7)
	shop := e.schedule("sync-7")
	e.equal(fmt.Sprintf("%v %s", shop.Every, shop.Task.Payload), "15m0s 7")
	e.call("stopSyncing", 7)
	_, err := schedules.New(e.client).Get(e.ctx, "sync-7")
	e.contains(err, "no such schedule")

	for range 2 {
		e.call("startRefreshing")
		e.equal(len(e.tasks(client.Filter{Function: "refresh"})), 1)
		e.must(schedules.New(e.client).Trigger(e.ctx, "refresh", ""))
		e.finish(e.enqueue("poll", `"news"`), client.Succeeded)
		e.equal(len(e.tasks(client.Filter{Function: "poll", State: client.Scheduled})), 1)
	}
}

func checkCancelling(e *example) {
	checkPurge(e)

	e.work()
	id := e.finish(e.enqueue("import", "2"), client.Succeeded).ID
	e.call("cancelImport", id)
	e.equal(e.task(id).State, client.Succeeded)

	cancelled := e.awaitCancel("importPage")
	id = e.enqueue("import", "5")
	e.equal(e.calls("importPage", 3), "[0 1 0]")
	e.call("cancelImport", id)
	e.equal(e.task(id).State, client.Cancelled)
	testkit.Receive(e, "the import stops", cancelled)
}

func checkResults(e *example) {
	e.on("wordsOn", func(ctx context.Context, page string) (any, error) {
		if page == "3" {
			<-ctx.Done()
		}
		return 10, nil
	})
	id := e.enqueue("words.count", "4")
	e.equal(strings.ToUpper(e.call("statusOf", id)), "QUEUED")
	e.work()
	e.equal(e.call("countAndWait", 3), 30)
	e.equal(e.call("countNow", 2), 20)
	testkit.Eventually(e, "the progress arrives", func() bool { return e.call("statusOf", id) == "75%" })
	e.contains(e.enter("list"), id)

	e.on("showState", func(ctx context.Context, _ string) (any, error) {
		_, err := e.client.CancelTask(ctx, id)
		return nil, err
	})
	e.call("showChanges", []string{id})
	states := e.calls("showState", 2)
	e.contains(strings.ToUpper(states[0]), "RUNNING")
	e.contains(strings.ToUpper(states[len(states)-1]), "CANCELLED")
}

func checkFailedJobs(e *example) {
	e.returns("invoice", errDown)
	e.serve("invoice", 1)
	e.work()
	id := e.call("sendInvoice", 7)
	task := e.finish(id, client.Failed)
	e.equal(task.ForgetAt.Sub(task.Finished), 30*24*time.Hour)
	e.equal(e.calls("alertTeam", 1)[0], id+" "+errDown.Error())
	e.contains(e.call("failedInvoices"), errDown.Error())
	e.equal(e.call("retryInvoices"), 1)
	e.calls("alertTeam", 2)

	e.returns("invoice", worker.Retry(errDown, time.Hour))
	e.enter("retry --all")
	e.suspended(id)
	e.returns("invoice", nil)
	e.enter("run-now")
	e.must(e.client.Wait(e.ctx, id))
	e.finish(e.task(id).CallbackID, client.Succeeded)
	e.equal(len(e.calls("alertTeam", 2)), 2)
}

func checkTransactions(e *example) {
	url := servers.SharedPostgres(e.T).Database(e.T)
	db, err := pgx.Connect(e.ctx, url)
	noError(e.T, err)
	defer db.Close(e.ctx)
	e.must(db.Exec(e.ctx, readFile(e.T, "sdk/python/reparto/_outbox.sql")))
	e.must(db.Exec(e.ctx, "CREATE TABLE users (id int UNIQUE DEFERRABLE INITIALLY DEFERRED)"))
	id := e.call("signUpAt", url, 7)
	_, err = e.try("signUpAt", url, 7) // fails at the commit
	e.contains(err, "duplicate key")
	e.must(db.Exec(e.ctx, e.source.source(e.T, "sql").module))

	rows, err := db.Query(e.ctx, repartotest.TakeOutboxSQL)
	noError(e.T, err)
	e.balancer.RelayQuery(e.ctx, rows)
	e.equal(len(e.tasks(client.Filter{Function: "welcome"})), 1)
	e.equal(e.task("receipt-7").Key, "acme")
	e.serve("welcome", 1)
	e.call("awaitWelcome", id)
	e.equal(e.calls("welcome", 0), "[7]")

	// An earlier attempt of the import has enqueued one of its jobs.
	earlier := worker.Task{ID: "import"}.ChildID("8")
	e.must(e.client.Enqueue(e.ctx, client.DurableTask{ID: earlier, Function: "welcome", Payload: []byte("8")}))
	e.must(db.Exec(e.ctx, `SELECT reparto_outbox.enqueue('welcome-all', '[8,9,10]', '{"task_id":"import"}')`))
	rows, err = db.Query(e.ctx, repartotest.TakeOutboxSQL)
	noError(e.T, err)
	e.balancer.RelayQuery(e.ctx, rows)
	e.work()
	e.finish("import", client.Succeeded)
	e.equal(len(e.tasks(client.Filter{Function: "welcome"})), 4)
	e.equal(e.calls("welcome", 4), "[7 8 9 10]")
}

func checkMiddleware(e *example) {
	e.returns("bookCourier", errDown)
	e.work()
	id := e.call("handleRequest", "request-42")
	e.finish(id, client.Failed)
	e.equal(e.calls("trackError", 1), []string{id + " " + errDown.Error()})
	e.contains(e.calls("recordDuration", 1), "ship ")
	var lines []string
	for item, err := range e.client.Output(e.ctx, id, client.OutputOptions{}) {
		noError(e.T, err)
		lines = append(lines, item.Line)
	}
	e.contains(lines, "request-42")
}

func checkGracefulShutdown(e *example) {
	release := e.hold("encodeVideo")
	p := e.start("main.go", "worker.py", "worker.ts")
	running := e.enqueue("encode", "1")
	e.calls("encodeVideo", 1)
	e.drain(p, "encode")
	later := e.enqueue("encode", "2")
	release()
	e.equal(p.Exit(), 0)
	e.equal(e.task(running).State, client.Succeeded)
	e.equal(e.task(later).State, client.Queued)
	checkSecondSignal(e)
}

// checkSecondSignal needs a queued job, and one earlier call of encodeVideo.
func checkSecondSignal(e *example) {
	defer e.hold("encodeVideo")()
	p := e.start("main.go", "worker.py", "worker.ts")
	e.calls("encodeVideo", 2)
	first := time.Now()
	p.Signal(syscall.SIGTERM)
	p.WaitLine("is stopping, and waits for.*encode")
	testkit.Eventually(e, "a further signal ends the worker", func() bool {
		p.Signal(syscall.SIGTERM)
		select {
		case <-p.Done:
			return true
		default:
			return false
		}
	})
	e.equal(p.Exit() == 0, false) // it has not drained
	e.equal(p.Ended().Sub(first) >= 500*time.Millisecond, true)
	e.equal(p.Count("is stopping"), 1)
}

func checkPayloads(e *example) {
	e.work()
	e.equal(e.call("shrinkText", "video"), "vid")
}
