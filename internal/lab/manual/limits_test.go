//go:build unix

package manual

import (
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/worker"
)

var limitGuides = []guide{
	{"docs/guides/same-key.md", []string{"saveEvent"}, inTurn(checkUniqueJobs, checkDebounce, checkOrdering)},
	{"docs/guides/concurrency.md", []string{"writeExport", "encode"}, inTurn(checkConcurrency, checkPriorities)},
	{"docs/guides/concurrency.md#rate-limits", nil, checkRateLimits},
}

func (e *example) limits(function string) admin.FunctionLimits {
	e.Helper()
	limits, _, err := admin.New(e.client).FunctionLimits(e.ctx, function)
	noError(e.T, err)
	return limits
}

// addsAJob reports whether a repeated call adds a job before, during and after the run of the first.
func (e *example) addsAJob(job, function string, args ...any) []bool {
	first := e.call(function, args...)
	before := e.call(function, args...)
	e.must(e.client.RunNow(e.ctx, first))
	release := e.hold(job)
	e.serve(job, 1)
	e.calls(job, 1)
	during := e.call(function, args...)
	release()
	e.finish(first, client.Succeeded)
	return []bool{before != first, during != first, e.call(function, args...) != first}
}

func checkUniqueJobs(e *example) {
	e.equal(e.addsAJob("export", "requestExport", "a"), "[false false true]")
	e.equal(e.addsAJob("snapshot", "pageEdited", "a"), "[false true true]")
	day := time.Date(2027, 1, 31, 9, 0, 0, 0, time.UTC)
	e.equal(e.addsAJob("remind", "remindOnceADay", "a", day), "[false false false]")
	e.equal(e.call("remindOnceADay", "a", day.AddDate(0, 0, 1)), "remind-a-2027-02-01")
	checkShortLivedUniqueJob(e)
}

// checkShortLivedUniqueJob shows that a duplicate does not extend the first job's life, and tries the page's remedy.
func checkShortLivedUniqueJob(e *example) {
	enqueue := func(value string, ttl time.Duration) client.TaskInfo {
		id, err := e.client.Enqueue(e.ctx, client.DurableTask{Function: "sync", Unique: value, TTL: ttl})
		noError(e.T, err)
		return e.task(id)
	}
	first, duplicate := enqueue("other", time.Hour), enqueue("other", 24*time.Hour)
	e.equal(duplicate.ID, first.ID)
	e.equal(duplicate.ExpireAt, first.ExpireAt)

	quick, patient := enqueue("acme/quick", time.Hour), enqueue("acme", 24*time.Hour)
	e.equal(patient.ExpireAt.Sub(quick.ExpireAt).Round(time.Hour), 23*time.Hour)
}

func checkConcurrency(e *example) {
	running := func(n int) {
		e.Helper()
		e.calls("writeExport", n)
		e.equal(len(e.tasks(client.Filter{State: client.Running})), n)
	}
	e.hold("writeExport")
	e.call("limitExports")
	for report := range 8 {
		e.call("startExport", "a", report)
		e.call("startExport", "b", report)
		e.call("startExport", "paid-c", report)
	}
	e.work()
	running(4)
	e.call("limitTenants")
	e.equal(e.limits("export").MaxRunning, 4)
	noError(e.T, admin.New(e.client).UpdateFunctionLimits(e.ctx, "export", admin.LimitsUpdate{MaxRunning: new(0)}))
	running(6)
	e.enter("paid-*")
	running(10) // all slots

	release := e.hold("encode")
	queues := e.start("main.go", "queues.py", "queues.ts")
	for range 3 {
		e.enqueue("video", "")
	}
	e.calls("encode", 2)
	e.finish(e.enqueue("mail", ""), client.Succeeded)
	e.drain(queues, "video")
	release()
	e.equal(queues.Exit(), 0)
	e.equal(len(e.tasks(client.Filter{Function: "video", State: client.Succeeded})), 2)

	if e.language != "go" {
		e.start("cruncher.py", "cruncher.ts")
		out, err := e.client.Wait(e.ctx, e.enqueue("fibonacci", "10"))
		noError(e.T, err)
		e.equal(string(out.Result), 55)
	}
}

func checkPriorities(e *example) {
	e.must(e.client.Enqueue(e.ctx, client.DurableTask{Function: "mail.send", Payload: []byte("low"), Priority: 5}))
	e.enqueue("other", "usual")
	e.call("sendPasswordReset", "high")
	e.serve("mail.send", 1, "other")
	e.equal(e.calls("mail.send", 3), "[high usual low]")
}

func checkRateLimits(e *example) {
	e.call("limitMail")
	rate := e.limits("mail.send").Rate
	e.equal(rate.Per/time.Duration(rate.Count), 20*time.Millisecond)
	e.enter("100/15m")
	e.equal(e.limits("mail.send").Rate.Per, 15*time.Minute)
	e.equal(e.limits("mail.send").Scope, admin.ScopeCluster)

	e.enter("--key-rate")
	byCommand := e.limits("shop.sync")
	e.call("limitShops")
	e.equal(e.limits("shop.sync"), byCommand)
	e.serve("shop.sync", 1)
	for product := range 3 {
		e.finish(e.call("requestSync", "a", product), client.Succeeded)
	}
	fourth := e.call("requestSync", "a", 3)
	e.finish(e.call("requestSync", "b", 0), client.Succeeded)
	e.equal(e.task(fourth).State, client.Queued)
	e.enter("refuse")
	_, err := e.try("requestSync", "a", 4)
	e.contains(err, "is at its rate of 10/h")
}

func checkOrdering(e *example) {
	e.call("orderLedger")
	e.returns("ledger.apply", worker.Retry(errDown, time.Hour))
	e.serve("ledger.apply", 8)
	first := e.suspended(e.call("addEntry", "a", 1)).ID
	e.returns("ledger.apply", nil)
	e.call("addEntry", "a", 2)
	e.finish(e.call("addEntry", "b", 3), client.Succeeded)
	e.finish(first, client.Succeeded)
	e.equal(e.calls("ledger.apply", 4), "[1 3 1 2]")
	checkLimitPattern(e)
}

func checkDebounce(e *example) {
	e.call("debounceIndexing")
	e.serve("reindex", 8)
	first, other, last := e.call("documentSaved", "a", 1), e.call("documentSaved", "b", 2), e.call("documentSaved", "a", 3)
	_, err := e.client.Wait(e.ctx, first)
	e.contains(err, "has replaced it")
	e.finish(other, client.Succeeded)
	e.finish(last, client.Succeeded)
	e.equal(e.calls("reindex", 2), "[2 3]")

	e.enter("keep-latest")
	release := e.hold("preview")
	e.serve("preview", 8)
	e.enqueue("preview", "1")
	e.calls("preview", 1)
	replaced := e.enqueue("preview", "2")
	e.enqueue("preview", "3")
	e.finish(replaced, client.Cancelled)
	release()
	e.equal(e.calls("preview", 2), "[1 3]")

	e.equal(e.addsAJob("digest", "addToDigest", "a", "liked"), "[false true true]")
}
