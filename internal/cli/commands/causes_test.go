package commands

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func TestList_TasksWaitForAnotherAttempt_ShowsErrorsButNoSnooze(t *testing.T) {
	b := startBalancer(t, worker.Handlers{
		"pay": func(context.Context, worker.Task) ([]byte, error) {
			return nil, worker.Retry(errors.New("bank down"), 0)
		},
		"poll": func(context.Context, worker.Task) ([]byte, error) { return nil, worker.Snooze(time.Hour) },
	})
	for _, name := range []string{"pay", "poll"} {
		b.want(t, cli.OK, `.*`, "enqueue", "--id", name, "--backoff=1h", name, "")
		testkit.Eventually(t, "the task waits", func() bool {
			return strings.Contains(b.want(t, cli.OK, `.*`, "explain", name), "SCHEDULED")
		})
	}
	said := b.want(t, cli.OK, `.*\npay [^\n]*bank down.*`, "list") +
		b.want(t, cli.OK, `.*put off by its handler.*`, "get", "poll") +
		b.want(t, cli.OK, `.*as its handler has asked.*`, "explain", "poll")
	if strings.Contains(said, "SNOOZED") {
		t.Error(said)
	}
}

func TestExplain_AnotherFunctionHoldsAllSlots_NamesIt(t *testing.T) {
	b := startBalancer(t, worker.Handlers{"hang": func(context.Context, worker.Task) ([]byte, error) {
		<-t.Context().Done()
		return nil, nil
	}})
	only := func() *pb.Worker {
		resp, err := b.admin.ListWorkers(t.Context(), &pb.ListWorkersRequest{})
		if err != nil {
			t.Fatal(err)
		}
		return resp.GetWorkers()[0]
	}
	b.want(t, cli.OK, `.*`, append([]string{"enqueue", "hang"}, make([]string, only().GetSlots())...)...)
	testkit.Eventually(t, "no slot is free", func() bool { return only().GetFreeSlots() == 0 })
	b.want(t, cli.OK, `.*`, "enqueue", "--id=victim", "sum", "1")
	b.want(t, cli.OK, `.*Tasks of hang hold \d+ of the slots.*`, "explain", "victim")
}

func TestPause_MistypedName_SaysThatItIsUnknown(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `.*`, "enqueue", "mail.send", "")
	b.want(t, cli.OK, `mial.send is paused\nno such function is known.*mail.send.*`, "pause", "mial.send")
	b.want(t, cli.OK, `mail.send is paused\n`, "pause", "mail.send")
	b.want(t, cli.OK, `mail.sned was not paused\nno such function is known.*`, "resume", "mail.sned")
}

func TestRetryAll_SomeWereCancelledByHand_CountsThem(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.Failed, `.*`, "enqueue", "--wait", "sum", "no number")
	b.want(t, cli.OK, `.*`, "enqueue", "--id=unwanted", "--delay=1h", "sum", "1")
	b.want(t, cli.OK, `.*`, "cancel", "unwanted")
	b.want(t, cli.OK, `1 task would be queued again\n`+countedHint, "retry", "--all", "--state=failed", "--dry-run")
	const want = `2 tasks queued again\nincluded: 1 task that was cancelled by hand.*`
	b.want(t, cli.OK, want, "retry", "--all", "--function=sum")
}
