package programs

import (
	"testing"

	"reparto/internal/test/testkit"
)

func TestBalancer_KilledAfterAnEnqueue_RunsTheJobWhenItIsBack(t *testing.T) {
	t.Parallel()
	b := startBalancer(t)
	wantOutput(t, b.command(t, "enqueue", "--id", "job", "sum", "1,2,3"), "job\n")
	b.Kill()

	b.start(t)
	b.startWorker(t, "one")
	wantOutput(t, b.command(t, "wait", "job"), "6\n")
}

func TestWorker_KilledDuringACall_AnotherAnswers(t *testing.T) {
	testkit.Unix(t, "sh")
	t.Parallel()
	b := startBalancer(t)
	killed := b.startWorker(t, "killed", "--exec", "echo=exec sleep 600")
	call := b.command(t, "submit", "echo", "hello")
	testkit.Eventually(t, "the call runs", func() bool { return len(b.worker(t, "killed").GetRunning()) == 1 })
	b.startWorker(t, "other")
	killed.Kill()
	wantOutput(t, call, "hello\n")
}
