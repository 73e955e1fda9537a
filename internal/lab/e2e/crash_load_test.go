package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
)

// clientLoad runs the clients of the crash tests.
type clientLoad struct {
	t         *testing.T
	addresses []string // of the balancers; each call goes to one of them
	model     *model
	pace      time.Duration // between two calls of a client
	limit     time.Duration // for a call
	behaviors []share       // of the tasks
	// outages means that the balancers may refuse tasks for a time.
	outages bool

	cancel  context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	clients [3]*client.Client

	program  *program
	programs int
}

// startLoad runs clients of all kinds with one balancer.
func startLoad(t *testing.T, address string, m *model, seed uint64) *clientLoad {
	l := &clientLoad{t: t, addresses: []string{address}, model: m, pace: 10 * time.Millisecond, limit: testkit.Patience, behaviors: behaviors}
	l.startProgram()
	l.start(seed)
	return l
}

func (l *clientLoad) start(seed uint64) {
	ctx, cancel := context.WithCancel(l.t.Context())
	l.cancel = cancel
	for i := range l.clients {
		l.clients[i] = l.dialTo(i)
	}
	for i := range l.clients {
		rng := rand.New(rand.NewPCG(seed, uint64(100+i)))
		l.running.Go(func() { l.run(ctx, i, rng) })
	}
	l.t.Cleanup(l.stop)
}

func (l *clientLoad) dial() *client.Client { return l.dialTo(0) }

func (l *clientLoad) dialTo(i int) *client.Client {
	return dialClient(l.t, l.addresses[i%len(l.addresses)])
}

func dialClient(t *testing.T, address string) *client.Client {
	to, err := client.Dial(address, client.WithConnectTimeout(testkit.Patience))
	if err != nil {
		t.Fatal(err)
	}
	return to
}

func (l *clientLoad) client(i int) *client.Client {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.clients[i]
}

// breakConnection closes a client with all its pending calls, and replaces it by a new
// one.
func (l *clientLoad) breakConnection(i int) {
	fresh := l.dialTo(i)
	l.mu.Lock()
	old := l.clients[i]
	l.clients[i] = fresh
	l.mu.Unlock()
	old.Close()
}

func (l *clientLoad) stop() {
	l.cancel()
	if l.program != nil {
		l.endProgram(false)
		l.program = nil
	}
	l.running.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, old := range l.clients {
		old.Close()
	}
}

// run runs one client. It only handles its own tasks, so its calls are in the order in
// which the balancers must have answered them.
func (l *clientLoad) run(ctx context.Context, i int, rng *rand.Rand) {
	pace := time.NewTicker(l.pace)
	defer pace.Stop()
	o := owner{name: fmt.Sprint("c", i), rng: rng}
	for ; ctx.Err() == nil; <-pace.C {
		limited, cancel := context.WithTimeout(ctx, l.limit)
		l.call(limited, &o)
		cancel()
	}
}

// owner is a client with the IDs of its acknowledged tasks.
type owner struct {
	name  string
	rng   *rand.Rand
	tasks []string
	sent  int
}

// call makes a random call at a random balancer.
func (l *clientLoad) call(ctx context.Context, o *owner) {
	rng, c := o.rng, l.client(o.rng.IntN(len(l.clients)))
	if len(o.tasks) == 0 || rng.IntN(3) == 0 {
		batch := make([]client.DurableTask, 1+rng.IntN(10))
		for k := range batch {
			o.sent++
			batch[k] = l.randomTask(rng)
			if rng.IntN(2) == 0 {
				batch[k].ID = fmt.Sprintf("%s-%d", o.name, o.sent)
			}
		}
		o.tasks = append(o.tasks, l.enqueue(ctx, c, batch)...)
		return
	}
	id := o.tasks[len(o.tasks)-1-rng.IntN(min(len(o.tasks), 50))]
	switch rng.IntN(8) {
	case 0:
		acknowledged := l.model.cancels(id)
		if info, err := c.CancelTask(ctx, id); err == nil {
			acknowledged(info)
			l.sees(info)
		}
	case 1:
		l.repeat(ctx, c, id)
	case 2:
		l.submit(ctx, c, rng)
	case 3:
		limited, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, _ = c.Wait(limited, id) // look checks the outcome, and there may be none yet
		l.look(ctx, c, id)
	default:
		l.look(ctx, c, id)
	}
}

// enqueue enqueues a batch and returns the IDs of the acknowledged tasks.
func (l *clientLoad) enqueue(ctx context.Context, c *client.Client, batch []client.DurableTask) (acked []string) {
	sent := time.Now()
	for k, r := range c.EnqueueAll(ctx, batch) {
		var w work
		if err := json.Unmarshal(batch[k].Payload, &w); err != nil {
			l.t.Error(err)
		}
		if r.ID != "" { // else it was never sent; checkList would find it
			l.model.sends(r.ID, batch[k], w, sent)
		}
		if r.Err == nil {
			l.model.acknowledged(r.ID)
			acked = append(acked, r.ID)
		} else if !l.outages && !errors.Is(r.Err, client.ErrFateUnknown) && ctx.Err() == nil && reasonOf(r.Err) != "CLIENT_CLOSED" {
			l.t.Errorf("task %s was refused: %v", r.ID, r.Err)
		}
	}
	return acked
}

// repeat enqueues an acknowledged task again. The balancer must report that it exists.
func (l *clientLoad) repeat(ctx context.Context, c *client.Client, id string) {
	l.model.mu.Lock()
	again := l.model.tasks[id].DurableTask
	l.model.mu.Unlock()
	if again.ID == "" || again.Retention > 0 {
		return
	}
	if r := c.EnqueueAll(ctx, []client.DurableTask{again})[0]; r.Err == nil && !r.Existed {
		l.t.Errorf("task %s was acknowledged, and is new when it is enqueued again", id)
	}
}

// submit runs a task that is only in memory. The task may be lost with the balancer,
// but must not return a wrong result.
func (l *clientLoad) submit(ctx context.Context, c *client.Client, rng *rand.Rand) {
	w := work{X: rng.IntN(1000), Y: rng.IntN(1000), Behavior: sums}
	payload, err := json.Marshal(w)
	if err != nil {
		l.t.Error(err)
	}
	out, err := c.Submit(ctx, client.Task{Function: sumFunction, Payload: payload, Timeout: time.Second, Metadata: map[string]string{"volatile": "yes"}})
	if want := fmt.Sprint(w.X + w.Y); err == nil && string(out.Result) != want {
		l.t.Errorf("submitted task %s: %q, want %s", out.TaskID, out.Result, want)
	}
}

// look records a task's outcome if there is one, and may retry the task.
func (l *clientLoad) look(ctx context.Context, c *client.Client, id string) {
	info, err := c.Get(ctx, id)
	if err != nil {
		return
	}
	l.sees(info)
	if info.State == client.Failed || info.State == client.Cancelled || info.State == client.Expired {
		acknowledged := l.model.retriesTask(id)
		if _, err := c.RetryTask(ctx, id); err == nil {
			acknowledged()
		} else if l.outages {
			l.model.mayRetryLater(id)
		}
	}
}

func (l *clientLoad) sees(info client.TaskInfo) {
	if err := l.model.sees(info); err != nil {
		l.t.Error(err)
	}
}

// share is how many of 1,000 tasks have a behaviour.
type share struct {
	behavior
	share int
}

// behaviors are the behaviours other than returning the sum, with their frequency in
// 1,000 tasks.
var behaviors = []share{{asksTwice, 40}, {asksAlways, 20}, {fails, 20}, {panics, 15}, {hangs, 20}, {killsOnce, 3}, {killsWorkers, 1}}

func (l *clientLoad) randomTask(rng *rand.Rand) client.DurableTask {
	w := work{X: rng.IntN(1000), Y: rng.IntN(1000), Behavior: sums, Padding: strings.Repeat("x", rng.IntN(2000))}
	t := client.DurableTask{Function: sumFunction, Priority: 1 + rng.IntN(5)}
	draw := rng.IntN(1000)
	for _, b := range l.behaviors {
		if draw -= b.share; draw < 0 {
			w.Behavior = b.behavior
			break
		}
	}
	if rng.IntN(4) == 0 {
		w.Takes = randomTime(rng, 60*time.Millisecond)
	}
	if rng.IntN(8) == 0 {
		t.Delay = randomTime(rng, time.Second)
	}
	switch w.Behavior {
	case hangs:
		t.AttemptTimeout, t.MaxAttempts = 150*time.Millisecond, 5
	case sums:
		switch rng.IntN(30) {
		case 0, 1:
			t.TTL = randomTime(rng, time.Second)
		case 2:
			t.Retention = time.Second + randomTime(rng, time.Second)
		case 3:
			t.Function = commandFunction
		case 4, 5, 6:
			t.Function = pausedFunction
		}
	}
	payload, err := json.Marshal(w)
	if err != nil {
		panic(err) // can't fail for numbers and text
	}
	if t.Function == sumFunction && rng.IntN(200) == 0 { // the file store puts it into a segment
		payload = fmt.Appendf(payload, "%*s", 128<<10, "")
	}
	t.Payload = payload
	return t
}

// randomTime returns a random time between a millisecond and most.
func randomTime(rng *rand.Rand, most time.Duration) time.Duration {
	return time.Millisecond + time.Duration(rng.Int64N(int64(most)))
}

// program is a client program that reads tasks from its standard input and prints the
// IDs of the acknowledged ones.
type program struct {
	*testkit.Process
	feed *os.File
	fed  chan struct{} // closed when no more tasks are written to it
}

func (l *clientLoad) startProgram() {
	out, in, err := os.Pipe()
	if err != nil {
		l.t.Fatal(err)
	}
	l.programs++
	name := fmt.Sprint("p", l.programs)
	l.program = &program{feed: in, fed: make(chan struct{}), Process: startIn(l.t, out, "client", "enqueue", "--balancer", l.addresses[0], "--id", name, sumFunction, "-")}
	out.Close()
	p := l.program
	l.running.Go(func() {
		defer close(p.fed)
		pace := time.NewTicker(20 * time.Millisecond)
		defer pace.Stop()
		for i := 1; ; i++ {
			<-pace.C
			w := work{X: i, Y: 1, Behavior: sums}
			line, err := json.Marshal(w)
			if err != nil {
				l.t.Error(err)
			}
			l.model.sends(fmt.Sprintf("%s-%d", name, i), client.DurableTask{Function: sumFunction, Payload: line}, w, time.Now())
			if _, err := in.Write(append(line, '\n')); err != nil {
				return // it was killed, or the input was closed
			}
		}
	})
}

// endProgram kills the client program, or waits for its end. All IDs that it has
// printed count as acknowledged.
func (l *clientLoad) endProgram(kill bool) {
	p := l.program
	p.feed.Close()
	if kill {
		p.Signal(syscall.SIGKILL)
	}
	<-p.Done
	<-p.fed
	for line := range strings.Lines(p.Stdout()) {
		if id, whole := strings.CutSuffix(line, "\n"); whole && id != "" { // empty: the task was refused
			l.model.acknowledged(id)
		}
	}
}

// reviveProgram starts a new client program if the last one has ended because the
// balancer was killed.
func (l *clientLoad) reviveProgram() {
	select {
	case <-l.program.Done:
		l.endProgram(false)
		l.startProgram()
	default:
	}
}
