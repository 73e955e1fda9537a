package commands

import (
	"context"
	"errors"
	"regexp"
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
	b.want(t, cli.OK, `2 tasks would be queued again\n`+countedHint, "retry", "--all", "--reason", "RED", "--dry-run")
	b.want(t, cli.OK, `ID [^\n]*\n\S+ +pick +FAILED [^\n]*\n`, "list", "--reason", "BLUE", "--newer-than", "1h", "--metadata", "shop=7", "--worker", "w1", "--wide")
	b.want(t, cli.OK, `2 tasks queued again\n`, "retry", "--all", "--reason", "RED")
	b.want(t, cli.OK, `1 task would be queued again\n`+countedHint, "retry", "--all", "--function", "pick", "--state", "failed", "--dry-run")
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
	b.want(t, cli.OK, `1 task would be queued again\n`+countedHint, "retry", "--all", "--error-message", "402 card", "--dry-run")
	b.want(t, cli.OK, `2 tasks queued again\n`, "retry", "--all", "--error-message", "HTTP 503")
}

// countedHint matches the last line of a dry run that has found tasks.
const countedHint = `to change only these, repeat the command with (--counted-at=\S+) in place of the dry run\n`

func TestDryRun_AdvisedFlag_LeavesTasksThatHaveComeToMatch(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `.*`, "enqueue", "--id=early", "--delay=1h", "f", "1")
	b.want(t, cli.OK, `.*`, "enqueue", "--id=late", "--delay=1h", "f", "1")
	b.want(t, cli.OK, `.*`, "cancel", "early")
	_, out, errs := b.asked(t, "", "delete", "--all", "--state=cancelled", "--dry-run")
	advice := regexp.MustCompile(`^1 task would be deleted\n` + countedHint + `$`).FindStringSubmatch(out + errs)
	if advice == nil {
		t.Fatalf("the dry run prints %s%s", out, errs)
	}
	b.want(t, cli.OK, `.*`, "cancel", "late")
	b.want(t, cli.OK, `1 task would be deleted\n`, "delete", "--all", "--state=cancelled", advice[1], "--dry-run")
	b.want(t, cli.OK, `1 task deleted\n`, "delete", "--all", "--state=cancelled", advice[1])
	b.want(t, cli.OK, `ID [^\n]*\nlate [^\n]*\n`, "list")
}

func TestFilter_CountedAt_AgesCountBackFromIt(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `.*`, "enqueue", "--id=a", "--delay=1h", "f", "1")
	inADay := "--counted-at=" + time.Now().Add(24*time.Hour).Format(time.RFC3339)
	b.want(t, cli.OK, `0 tasks cancelled\n`, "cancel", "--all", "--newer-than=1h", inADay)
	b.want(t, cli.OK, `1 task cancelled\n`, "cancel", "--all", "--older-than=1h", inADay)
}

func TestCancelAll_CountedAt_LeavesATaskThatWasRetriedSince(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `.*`, "enqueue", "--id=counted", "f", "1")
	b.want(t, cli.OK, `.*`, "enqueue", "--id=retried", "f", "1")
	b.want(t, cli.OK, `.*`, "cancel", "retried")
	at := "--counted-at=" + time.Now().Format(time.RFC3339Nano)
	b.want(t, cli.OK, `.*`, "retry", "retried")
	b.want(t, cli.OK, `1 task cancelled\n`, "cancel", "--all", "--function=f", at)
	b.want(t, cli.OK, `ID [^\n]*\nretried [^\n]*\n`, "list", "--state=queued")
}

func TestFilter_EmptyKey_IsRefusedInChangesAndListings(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.Usage, `.*--key is empty.*`, "list", "--key", "")
	b.want(t, cli.Usage, `.*--key is empty.*`, "cancel", "--all", "--function=f", "--key", "")
}

func TestCancelAll_CountedAt_TakesCountedTasksInAnyStateAndNoNewOnes(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `.*`, "enqueue", "--id=counted", "--delay=1h", "f", "1")
	at := "--counted-at=" + time.Now().Format(time.RFC3339Nano)
	b.want(t, cli.OK, `.*`, "run-now", "counted")
	b.want(t, cli.OK, `.*`, "enqueue", "--id=new", "f", "1")
	b.want(t, cli.OK, `0 tasks cancelled\n`, "cancel", "--all", "--state=queued", at)
	b.want(t, cli.Usage, `.*needs a filter.*`, "cancel", "--all", at)
	b.want(t, cli.Usage, `.*--counted-at needs --all.*`, "cancel", "new", at)
	b.want(t, cli.Usage, `.*counted-at.*`, "cancel", "--all", "--function=f", "--counted-at=")
	b.want(t, cli.OK, `1 task cancelled\n`, "cancel", "--all", "--function=f", at)
	b.want(t, cli.OK, `ID [^\n]*\nnew [^\n]*\n`, "list", "--state=queued")
}
