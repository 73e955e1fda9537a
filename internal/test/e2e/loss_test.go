package e2e

import (
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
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

// check waits for all outcomes, of which none may be a failure. A task may have run a
// second time only if its worker was killed. killed is the prefix of those workers'
// ids, or empty. check returns how many tasks ran again.
func (m *mass) check(killed string) (again int) {
	m.b.t.Helper()
	tasks := pb.NewTaskServiceClient(m.b.conn)
	most := 1
	if killed != "" {
		most = 2
	}
	for i, done := range m.submitted {
		got := outcome(m.b.t, done)
		if got.GetFailure() != nil || int(got.GetAttempt()) > most {
			m.b.t.Errorf("submitted task %d: %v", i, got)
		}
		again += int(got.GetAttempt()) - 1
	}
	for _, id := range m.durable {
		var got *pb.Task
		testkit.Eventually(m.b.t, "task "+id+" has its outcome", func() bool {
			resp, err := tasks.GetTask(m.b.t.Context(), &pb.GetTaskRequest{TaskId: id})
			if err != nil {
				m.b.t.Fatal(err)
			}
			got = resp.GetTask()
			return got.GetState() >= pb.TaskState_TASK_STATE_SUCCEEDED
		})
		if got.GetState() != pb.TaskState_TASK_STATE_SUCCEEDED || len(got.GetAttempts()) > most {
			m.b.t.Errorf("durable task %v", got)
		}
		again += len(got.GetAttempts()) - 1
		if first := got.GetAttempts()[0]; first.GetFailure() != nil && !strings.HasPrefix(first.GetWorkerId(), killed) {
			m.b.t.Errorf("durable task %s ran again, though %s lives", id, first.GetWorkerId())
		}
	}
	return again
}

// TestWorkers_TwelveKilledAtOnce_NothingFails: the tasks of the killed workers run once
// more on other workers, and the tasks of those workers continue.
func TestWorkers_TwelveKilledAtOnce_NothingFails(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	b := startBalancer(t, "--max-lost", "2", "--max-lost-durable", "2")
	var doomed []*testkit.Process
	for i := range 12 {
		doomed = append(doomed, startWorker(t, b, fmt.Sprint("doomed", i)))
	}
	for i := range 3 {
		startWorker(t, b, fmt.Sprint("heir", i))
	}
	m := startMass(b, 30, 2*time.Second)
	for _, w := range doomed {
		w.Signal(syscall.SIGKILL)
	}
	if again := m.check("doomed"); again == 0 {
		t.Error("no task was lost with its worker")
	}
}

// TestProxy_KilledWith30Workers_NothingRunsTwice: the workers survive,
// reconnect through the next proxy, and continue their tasks.
func TestProxy_KilledWith30Workers_NothingRunsTwice(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	// The window allows for the time that thirty workers need to connect on a busy
	// machine.
	b := startBalancer(t, "--reconnect-window", "20s")
	p := startPipe(t, testkit.FreePort(t), b.grpc)
	for i := range 30 {
		start(t, "worker", "--balancer", p.address(), "--id", fmt.Sprint("w", i))
	}
	testkit.Eventually(b.t, "all workers are there", func() bool { return b.info().GetWorkers() == 30 })
	m := startMass(b, 60, 3*time.Second)
	// An assignment that is lost with the proxy would rightly be made again. A worker that has
	// answered a later one has received its share.
	answered := map[string]bool{}
	testkit.Eventually(t, "all workers have their tasks", func() bool {
		answered[outcome(t, submit(t.Context(), b.conn, "echo", "")).GetWorkerId()] = true
		return len(answered) == 30
	})
	p.kill()
	startPipe(t, p.address(), b.grpc)
	testkit.Eventually(b.t, "all workers are back", func() bool { return b.info().GetWorkers() == 30 })
	m.check("")
}

// TestBalancer_SuspendedForThreeHeartbeats_NothingRunsTwice: only the balancer is
// suspended, its workers are not.
func TestBalancer_SuspendedForThreeHeartbeats_NothingRunsTwice(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	b := startBalancer(t, "--heartbeat", "1s", "--reconnect-window", "20s")
	for i := range 6 {
		startWorker(t, b, fmt.Sprint("w", i))
	}
	m := startMass(b, 12, 6*time.Second)
	for range 6 { // a worker that answers a later task has received its earlier ones
		outcome(t, submit(t.Context(), b.conn, "echo", "x"))
	}
	b.Signal(syscall.SIGSTOP)
	time.Sleep(3500 * time.Millisecond) // the length of the suspension is what the test is about
	b.Signal(syscall.SIGCONT)
	b.WaitLine("the balancer stood still")
	m.check("")
}

// pipe is a TCP proxy that can be killed, which ends all its connections at once.
type pipe struct {
	t        *testing.T
	listener net.Listener
	mu       sync.Mutex
	conns    []net.Conn
	dead     bool
	running  sync.WaitGroup
}

func startPipe(t *testing.T, address, to string) *pipe {
	t.Helper()
	p := &pipe{t: t}
	// A program that another test is starting holds a copy of the last listener for a moment.
	testkit.Eventually(t, address+" is free", func() bool {
		var err error
		p.listener, err = net.Listen("tcp", address)
		return err == nil
	})
	p.running.Go(func() {
		for {
			from, err := p.listener.Accept()
			if err != nil {
				return
			}
			p.running.Go(func() { p.join(from, to) })
		}
	})
	t.Cleanup(p.kill)
	return p
}

func (p *pipe) address() string { return p.listener.Addr().String() }

func (p *pipe) join(from net.Conn, address string) {
	to, err := net.Dial("tcp", address)
	if err != nil {
		from.Close()
		return
	}
	if !p.keep(from, to) {
		return
	}
	p.running.Go(func() {
		io.Copy(to, from)
		to.Close()
	})
	io.Copy(from, to)
	from.Close()
}

// keep records connections to close later. If the pipe is dead, it closes them at once.
func (p *pipe) keep(conns ...net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns = append(p.conns, conns...)
	if p.dead {
		p.end()
	}
	return !p.dead
}

func (p *pipe) end() {
	for _, c := range p.conns {
		c.(*net.TCPConn).SetLinger(0) // close with a reset, as for a killed process
		c.Close()
	}
}

func (p *pipe) kill() {
	p.listener.Close()
	p.mu.Lock()
	p.dead = true
	p.end()
	p.mu.Unlock()
	p.running.Wait()
}
