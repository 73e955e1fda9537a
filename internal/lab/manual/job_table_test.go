//go:build unix

package manual

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5/pgxpool"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// jobTable tests the example in docs/guides/callbacks.md that tracks jobs in a PostgreSQL table. It runs the SQL
// statements that the guide shows.
type jobTable struct {
	*example
	db   *pgxpool.Pool
	save standIn
}

func openJobTable(e *example) jobTable {
	db, err := pgxpool.New(e.ctx, servers.SharedPostgres(e.T).Database(e.T))
	noError(e.T, err)
	e.Cleanup(db.Close)
	execute := func(statement string) standIn {
		return func(ctx context.Context, args string) (any, error) {
			var values []any
			for word := range strings.SplitSeq(args, " ") {
				values = append(values, word)
			}
			_, err := db.Exec(ctx, statement, values...)
			return nil, err
		}
	}
	statements := strings.Split(e.source.source(e.T, "sql").module, ";")
	e.must(db.Exec(e.ctx, statements[0]))
	table := jobTable{example: e, db: db, save: execute(statements[2])}
	e.on("insertJob", execute(statements[1]))
	e.on("saveOutcome", table.save)
	return table
}

// callback waits for a job to end, and returns the ID of the callback task that the balancer enqueues at that point.
func (t jobTable) callback(id string) string {
	testkit.Eventually(t, id+" has a callback", func() bool { return t.task(id).CallbackID != "" })
	return t.task(id).CallbackID
}

func (t jobTable) row(id string) (row string) {
	const query = "SELECT trim(concat_ws(' ', argument, state, reason)) FROM jobs WHERE id = $1"
	noError(t.T, t.db.QueryRow(t.ctx, query, id).Scan(&row))
	return row
}

func (t jobTable) ends(id, row string) {
	t.Helper()
	t.finish(t.callback(id), client.Succeeded)
	t.equal(t.row(id), row)
}

func checkJobTable(table jobTable) {
	e := table.example
	e.call("startExport", "queued", 7)
	e.call("startExport", "queued", 7)
	e.equal(table.row("queued"), "7 PENDING")
	e.must(e.client.CancelTask(e.ctx, "queued"))
	e.work()
	table.ends("queued", "7 CANCELLED TASK_CANCELLED")

	e.call("startExport", "success", 7)
	table.ends("success", "7 SUCCEEDED")
	e.call("startExport", "fail", -1)
	table.ends("fail", "-1 FAILED NO_REPORT")

	e.hold("writeExport")
	e.call("startExport", "running", 7)
	e.calls("writeExport", 2)
	e.must(e.client.CancelTask(e.ctx, "running"))
	table.ends("running", "7 CANCELLED TASK_CANCELLED")
	e.call("startOthers", "fail")
	table.ends("timeout", "FAILED ATTEMPT_TIMEOUT")
	table.ends("expiry", "EXPIRED TASK_EXPIRED")
	table.ends("dependent", "CANCELLED DEPENDENCY_FAILED")

	e.returns("writeExport", errDown)
	e.call("startExport", "error", 7)
	e.equal(e.finish("error", client.Failed).FailedAttempts, 20)
	table.ends("error", "7 FAILED HANDLER_ERROR")

	invented := map[string]string{"finished-task-id": "error", "finished-state": "SUCCEEDED"}
	e.must(e.client.Submit(e.ctx, client.Task{Function: "job.ended", Metadata: invented}))
	e.equal(table.row("error"), "7 FAILED HANDLER_ERROR")

	checkJobTableOutage(table)
}

// checkJobTableOutage checks that late callbacks leave the right outcomes in the application's table of jobs. Two jobs
// fail while their callbacks can't write to the table. Before the callbacks run again, one job is deleted, and the
// other succeeds in a retry.
func checkJobTableOutage(t jobTable) {
	t.returns("saveOutcome", errDown)
	var delayed []string
	for _, id := range []string{"deleted", "retried"} {
		t.call("startExport", id, 7)
		t.finish(id, client.Failed)
		callback := t.suspended(t.callback(id))
		t.equal(callback.FailedAttempts, 0)
		delayed = append(delayed, callback.ID)
	}
	t.on("saveOutcome", t.save)
	t.returns("writeExport", nil)
	noError(t.T, t.client.DeleteTask(t.ctx, "deleted"))
	t.must(t.client.RetryTask(t.ctx, "retried"))
	t.finish("retried", client.Succeeded)
	t.ends("retried", "7 SUCCEEDED")
	for _, id := range delayed {
		t.finish(id, client.Succeeded)
	}
	t.equal(t.row("deleted"), "7 FAILED HANDLER_ERROR")
	t.equal(t.row("retried"), "7 SUCCEEDED")
}
