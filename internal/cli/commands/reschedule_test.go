package commands

import (
	"testing"

	"reparto/internal/cli"
)

func TestReschedule_OneOrAll_GetTheNewTime(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `.*`, "enqueue", "--delay", "1h", "--id", "t", "unserved", "1", "2", "3")
	b.want(t, cli.OK, `.*`, "enqueue", "--after", "t-1", "--id", "next", "unserved", "4")
	t.Setenv("REPARTO_DELAY", "1h")
	b.want(t, cli.Usage, `.*give either --delay or --run-at.*`, "reschedule", "t-1")
	b.want(t, cli.Usage, `.*--retries-only needs --all.*`, "run-now", "--retries-only", "t-1")
	b.want(t, cli.OK, `t-1 SCHEDULED\n`, "reschedule", "--delay", "30d", "--ttl", "1h", "t-1")
	b.want(t, cli.Failed, `.*also a new time to live.*`, "reschedule", "--delay", "60d", "t-1")
	b.want(t, cli.OK, `t-1 QUEUED\n`, "run-now", "t-1")

	const leftOut = `left out: 1 task with more.*reparto run-now ID says why\n`
	b.want(t, cli.OK, `0 tasks queued\n`, "run-now", "--all", "--function", "unserved", "--retries-only")
	b.want(t, cli.OK, `2 tasks would be queued\n`+leftOut+countedHint, "run-now", "--all", "--function", "unserved", "--dry-run")
	b.want(t, cli.OK, `2 tasks moved\n`, "reschedule", "--all", "--id-prefix", "t-", "--delay", "0s")
	b.want(t, cli.OK, `t-3 QUEUED.*`, "explain", "t-3")
}

func TestReschedule_Slips_AreRefusedAndStartNothing(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `.*`, "enqueue", "--delay", "1h", "--id", "t", "unserved", "1")
	b.want(t, cli.Usage, `.*has passed.*run-now.*`, "reschedule", "--run-at", "2001-01-01T00:00:00Z", "t")
	b.want(t, cli.Usage, `.*--run-at is "soon".*`, "reschedule", "--run-at", "soon", "t")
	b.want(t, cli.Usage, `.*--key is empty.*`, "run-now", "--all", "--function", "unserved", "--key=")
	b.want(t, cli.Usage, `.*only tasks that have ended.*`, "run-now", "--all", "--error-type", "KeyError")
	t.Setenv("REPARTO_DRY_RUN", "1")
	b.want(t, cli.Usage, `.*REPARTO_DRY_RUN is set.*`, "run-now", "t")
	b.want(t, cli.OK, `t SCHEDULED.*`, "explain", "t")
}
