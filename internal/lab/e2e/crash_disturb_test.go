package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"reparto/client/admin"
	"reparto/internal/test/testkit"
)

// maxLost is the number of lost workers after which a task fails. It must be high,
// because tasks that kill their worker also affect the others on that worker.
const maxLost = 10

// cluster is a balancer with workers and clients, and the state of its disturbances.
type cluster struct {
	t        *testing.T
	rng      *rand.Rand
	dir      string // the store's directory
	journals string
	address  string
	b        *balancer
	workers  []*supervised
	load     *clientLoad
	counts   map[string]int // number of disturbances, by name
}

func startCluster(t *testing.T, rng *rand.Rand) *cluster {
	c := &cluster{t: t, rng: rng, dir: "file:" + t.TempDir(), journals: t.TempDir(), address: testkit.FreePort(t), counts: map[string]int{}}
	c.startBalancer()
	c.workers = startWorkers(t, c.journals, c.address)
	return c
}

// startWorkers starts four workers, which write journals into a directory. They take turns
// with the addresses. Each of these may be those of several balancers, with commas between
// them.
func startWorkers(t *testing.T, journals string, addresses ...string) (workers []*supervised) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		id, address := fmt.Sprint("w", i), addresses[i%len(addresses)]
		workers = append(workers, supervise(t, id, func(generation int) *testkit.Process {
			return start(t, self, runWorker, address, id, filepath.Join(journals, fmt.Sprintf("%s.%d", id, generation)))
		}))
	}
	command := fmt.Sprintf("%s='%s' %s '%s'", commandFunction, self, runCommand, filepath.Join(journals, "commands.0"))
	return append(workers, supervise(t, "commands", func(int) *testkit.Process {
		return start(t, "worker", "--balancer", addresses[3%len(addresses)], "--id", "commands", "--slots", "2", "--drain-timeout", "300ms", "--exec", command)
	}))
}

func (c *cluster) flags() []string {
	return []string{
		"--store", c.dir, "--legacy-clients", "", "--legacy-workers", "",
		"--heartbeat", "200ms", "--reconnect-window", "200ms", "--claim-window", "1s", "--drain-timeout", "200ms",
		"--backoff", "10ms", "--max-backoff", "100ms", "--max-lost-durable", fmt.Sprint(maxLost),
		"--expiry-grace", "0s", "--max-resident", "20000",
	}
}

func (c *cluster) startBalancer() { c.b = startBalancerAt(c.t, c.address, c.flags()...) }

func (c *cluster) killBalancer() {
	c.b.Signal(syscall.SIGKILL)
	<-c.b.Done
}

// disturbances are the possible disturbances with their relative frequency.
var disturbances = []struct {
	name  string
	share int
	do    func(*cluster)
}{
	{"kill balancer", 6, func(c *cluster) { c.killBalancer(); c.startBalancer() }},
	{"kill balancer in its start", 2, (*cluster).killInStart},
	{"stop balancer", 2, func(c *cluster) { c.b.Signal(syscall.SIGTERM); <-c.b.Done; c.startBalancer() }},
	{"kill balancer in its drain", 2, (*cluster).killInDrain},
	{"suspend balancer", 2, func(c *cluster) { c.suspend(c.b.Process) }},
	{"kill worker", 3, func(c *cluster) { c.worker().Signal(syscall.SIGKILL) }},
	{"stop worker", 2, func(c *cluster) { c.worker().Signal(syscall.SIGTERM) }},
	{"suspend worker", 2, func(c *cluster) { c.suspend(c.worker()) }},
	{"kill all workers", 1, (*cluster).killWorkers},
	{"duplicate worker", 2, (*cluster).duplicate},
	{"drain worker", 2, (*cluster).drain},
	{"pause function", 2, (*cluster).pause},
	{"break connection", 1, func(c *cluster) { c.load.breakConnection(c.rng.IntN(len(c.load.clients))) }},
	{"kill client program", 1, func(c *cluster) { c.load.endProgram(true); c.load.startProgram() }},
}

func (c *cluster) disturb() {
	sum := 0
	for _, d := range disturbances {
		sum += d.share
	}
	draw := c.rng.IntN(sum)
	for _, d := range disturbances {
		if draw -= d.share; draw < 0 {
			c.counts[d.name]++
			d.do(c)
			return
		}
	}
}

// moment waits for a random time up to most.
func (c *cluster) moment(most time.Duration) { time.Sleep(randomTime(c.rng, most)) }

func (c *cluster) worker() *testkit.Process { return c.workers[c.rng.IntN(len(c.workers))].process() }

func (c *cluster) suspend(p *testkit.Process) {
	p.Signal(testkit.SIGSTOP)
	c.moment(time.Second) // a worker is lost after three heartbeats, 600 ms
	p.Signal(testkit.SIGCONT)
}

func (c *cluster) killInStart() {
	c.killBalancer()
	p := start(c.t, "balancer", append(c.flags(), "--grpc", c.address)...)
	c.moment(100 * time.Millisecond)
	p.Signal(syscall.SIGKILL)
	<-p.Done
	c.startBalancer()
}

func (c *cluster) killInDrain() {
	c.b.Signal(syscall.SIGTERM)
	c.moment(200 * time.Millisecond)
	c.killBalancer()
	c.startBalancer()
}

func (c *cluster) killWorkers() {
	for _, w := range c.workers {
		w.process().Signal(syscall.SIGKILL)
	}
}

// duplicate starts a second worker with the ID of a running one. They replace each
// other until the new one is killed.
func (c *cluster) duplicate() {
	w := c.workers[c.rng.IntN(len(c.workers))]
	twin := w.start(1000 + c.counts["duplicate worker"])
	c.moment(300 * time.Millisecond)
	twin.Signal(syscall.SIGKILL)
	<-twin.Done
}

// drain drains a worker. From then on until it has left, it must not get tasks.
func (c *cluster) drain() {
	w := c.workers[c.rng.IntN(len(c.workers))]
	p := w.process()
	asker := c.load.dial()
	defer asker.Close()
	if admin.New(asker).DrainWorker(c.t.Context(), w.id) != nil {
		return // the worker is not registered yet
	}
	b := ban{workerID: w.id, from: time.Now()}
	select {
	case <-p.Done:
	case <-time.After(time.Second):
		return // its stream broke and it has registered again
	}
	if b.to = p.Ended(); p.Cmd.ProcessState.ExitCode() == 0 {
		c.load.model.forbid(b)
	}
}

// pause pauses a function during another disturbance.
func (c *cluster) pause() {
	asker := c.load.dial()
	defer asker.Close()
	if _, err := admin.New(asker).Pause(c.t.Context(), pausedFunction); err != nil {
		c.t.Errorf("pause: %v", err)
	}
	b := ban{function: pausedFunction, from: time.Now()}
	c.moment(100 * time.Millisecond)
	c.killBalancer()
	c.startBalancer()
	c.moment(100 * time.Millisecond)
	b.to = time.Now()
	if was, err := admin.New(asker).Resume(c.t.Context(), pausedFunction); err != nil || !was {
		c.t.Errorf("resume: %v; it was paused: %v", err, was)
	}
	c.load.model.forbid(b)
}

// supervised is a worker that is restarted whenever it ends.
type supervised struct {
	id    string
	start func(generation int) *testkit.Process

	mu      sync.Mutex
	current *testkit.Process
}

// supervise starts a worker and restarts it until the test ends.
func supervise(t *testing.T, id string, start func(generation int) *testkit.Process) *supervised {
	var running sync.WaitGroup
	t.Cleanup(running.Wait) // runs after the cleanups that end the processes
	s := &supervised{id: id, start: start, current: start(0)}
	running.Go(func() {
		for generation := 1; ; generation++ {
			<-s.process().Done
			if t.Context().Err() != nil {
				return
			}
			next := start(generation)
			if t.Context().Err() != nil { // the cleanup may have missed the new process
				next.Signal(syscall.SIGKILL)
			}
			s.mu.Lock()
			s.current = next
			s.mu.Unlock()
		}
	})
	return s
}

func (s *supervised) process() *testkit.Process {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current
}
