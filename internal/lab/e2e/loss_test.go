package e2e

import (
	"fmt"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

// mass is a large number of submitted and durable tasks in progress.
type mass struct {
	b         *balancer
	submitted []<-chan submitted
	durable   []string
}

// startMass starts each tasks of both kinds. Each task takes about as long as the
// argument long.
func startMass(b *balancer, each int, long time.Duration) *mass {
	b.t.Helper()
	m := &mass{b: b}
	req := &pb.EnqueueRequest{}
	for i := range each {
		text := (long + time.Duration(i)*time.Millisecond).String()
		m.submitted = append(m.submitted, submit(b.t.Context(), b.conn, "sleep", text))
		req.Tasks = append(req.Tasks, &pb.EnqueueTask{Function: "sleep", OptionalText: &pb.EnqueueTask_Text{Text: text}})
	}
	resp, err := pb.NewTaskServiceClient(b.conn).Enqueue(b.t.Context(), req)
	if err != nil {
		b.t.Fatal(err)
	}
	for _, r := range resp.GetResults() {
		m.durable = append(m.durable, r.GetTaskId())
	}
	testkit.Eventually(b.t, "all tasks run", func() bool { return int(b.info().GetRunning()) == 2*each })
	return m
}

// check waits for all tasks, which must succeed in their first attempts.
func (m *mass) check() {
	m.b.t.Helper()
	for i, done := range m.submitted {
		if got := outcome(m.b.t, done); got.GetFailure() != nil || got.GetAttempt() != 1 {
			m.b.t.Errorf("submitted task %d: %v", i, got)
		}
	}
	for _, id := range m.durable {
		if got := m.b.finished(id); got.GetState() != pb.TaskState_TASK_STATE_SUCCEEDED || len(got.GetAttempts()) != 1 {
			m.b.t.Errorf("durable task %v", got)
		}
	}
}

// TestBalancer_SuspendedForThreeHeartbeats_NothingRunsTwice: only the balancer is
// suspended, its workers are not.
func TestBalancer_SuspendedForThreeHeartbeats_NothingRunsTwice(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := startBalancer(t, "--heartbeat", "1s", "--reconnect-window", "20s")
	for i := range 6 {
		startWorker(t, b, fmt.Sprint("w", i))
	}
	m := startMass(b, 12, 6*time.Second)
	for range 6 { // a worker that answers a later task has received its earlier ones
		outcome(t, submit(t.Context(), b.conn, "echo", "x"))
	}
	b.Signal(testkit.SIGSTOP)
	time.Sleep(3500 * time.Millisecond) // the length of the suspension is what the test is about
	b.Signal(testkit.SIGCONT)
	b.WaitLine("the balancer stood still")
	m.check()
}
