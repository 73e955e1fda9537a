package commands

import (
	"context"
	"errors"
	"testing"
	"time"

	"reparto/internal/cli"
	"reparto/worker"
)

func TestRetryAll_Reason_RetriesOnlyMatchingTasks(t *testing.T) {
	fixed := false
	b := startBalancer(t, worker.Handlers{"pick": func(_ context.Context, task worker.Task) ([]byte, error) {
		if fixed {
			return nil, nil
		}
		return nil, worker.Fail(string(task.Payload), errors.New("no"))
	}})
	b.want(t, cli.Failed, `.*`, "enqueue", "--wait", "--metadata", "shop=7", "pick", "RED", "RED", "BLUE")
	fixed = true
	b.want(t, cli.OK, `2 tasks would be queued again\n`, "retry", "--all", "--reason", "RED", "--dry-run")
	b.want(t, cli.OK, `ID [^\n]*\n\S+ +pick +FAILED [^\n]*\n`, "list", "--reason", "BLUE", "--newer-than", "1h", "--metadata", "shop=7", "--worker", "w1", "--wide")
	b.want(t, cli.OK, `2 tasks queued again\n`, "retry", "--all", "--reason", "RED")
	b.want(t, cli.OK, `1 task would be queued again\n`, "retry", "--all", "--function", "pick", "--state", "failed", "--dry-run")
	b.want(t, cli.OK, `\{"matched":0,"changed":0\}\n|\{\}\n`, "cancel", "--all", "--older-than", "1h", "--output", "json")
	b.want(t, cli.Usage, `.*--all needs a filter.*`, "retry", "--all")
	b.want(t, cli.Usage, `.*--reason needs --all.*`, "retry", "--reason", "RED")
	b.want(t, cli.Usage, `.*--dry-run needs --all.*`, "cancel", "--dry-run", "x")
}

func TestDeleteAll_ChangedBefore_LeavesTasksThatEndedLater(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `.*`, "enqueue", "--id=early", "--delay=1h", "f", "1")
	b.want(t, cli.OK, `.*`, "enqueue", "--id=late", "--delay=1h", "f", "1")
	b.want(t, cli.OK, `.*`, "cancel", "early")
	counted := "--changed-before=" + time.Now().Format(time.RFC3339Nano)
	b.want(t, cli.OK, `.*`, "cancel", "late")
	b.want(t, cli.OK, `1 task deleted\n`, "delete", "--all", "--state=cancelled", counted)
	b.want(t, cli.OK, `ID [^\n]*\nlate [^\n]*\n`, "list")
}

func TestRetryAll_ErrorMessage_SelectsTasksWhoseMessageContainsIt(t *testing.T) {
	b := startBalancer(t, worker.Handlers{"pay": func(_ context.Context, task worker.Task) ([]byte, error) {
		return nil, worker.Fail("REFUSED", errors.New(string(task.Payload)))
	}})
	b.want(t, cli.Failed, `.*`, "enqueue", "--wait", "pay", "HTTP 503", "HTTP 503", "HTTP 402 card declined")
	b.want(t, cli.OK, `1 task would be queued again\n`, "retry", "--all", "--error-message", "402 card", "--dry-run")
	b.want(t, cli.OK, `2 tasks queued again\n`, "retry", "--all", "--error-message", "HTTP 503")
}
