package commands

import (
	"testing"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/apitest"
	"reparto/worker"
)

func TestGet_FailedTask_ShowsStacksAsPlainText(t *testing.T) {
	b := startBalancer(t, nil)
	conn, err := grpc.NewClient(b.address, worker.DialOptions(nil)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	stream, _ := testkit.Register(t.Context(), t, conn, &pb.Register{WorkerId: "w", Slots: 1, Functions: []string{"f"}})
	(&apitest.Worker{T: t, Stream: stream}).Work(func(a *pb.AssignTask) *pb.TaskResult {
		return &pb.TaskResult{Failure: &pb.Failure{Reason: "BAD", Retry: a.GetAttempt() == 1, Stack: "boom\x1b[2J\r\n\tC:\\app.py:7\n"}}
	})
	b.want(t, cli.Failed, `.*`, "run", "--id", "a", "f", "x")
	const stack = `:\n    boom\\x1b\[2J\n        C:\\app.py:7\n`
	b.want(t, cli.OK, `.*\nattempts +2 failed, 0 lost; the handler did not ask for a retry\n.*\nStack of attempt 1`+stack+`\nStack of attempt 2: as of attempt 1\n`, "get", "a")
	b.want(t, cli.OK, `a FAILED: .*did not ask for a retry\.\n\nStack of attempt 2`+stack, "explain", "a")
	b.want(t, cli.OK, `.*"no_retry":"NOT_REQUESTED".*"stack":"boom\\u001b.*`, "get", "--output", "json", "a")
}
