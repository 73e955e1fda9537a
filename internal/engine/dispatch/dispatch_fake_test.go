package dispatch

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"reparto/internal/core/task"
	"reparto/internal/engine/watch"
	"reparto/internal/test/testkit"
	"reparto/internal/wire/loop"
)

func TestMain(m *testing.M) {
	testkit.CollectRarely()
	goleak.VerifyTestMain(m)
}

// open starts a dispatcher that is closed at the end of the test, or of its bubble.
func open(t testing.TB, o Options) *Dispatcher {
	t.Helper()
	d, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	return d
}

// client is a Waiter that records the outcomes it receives.
type client struct {
	mu       sync.Mutex
	outcomes map[uint64][]receivedOutcome
}

type receivedOutcome struct {
	id string
	o  task.Outcome
}

func newClient() *client { return &client{outcomes: map[uint64][]receivedOutcome{}} }

func (c *client) Done(finished []Finished) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, f := range finished {
		c.outcomes[f.Number] = append(c.outcomes[f.Number], receivedOutcome{f.TaskID, f.Outcome})
	}
}

// count returns how often Done was called for the number.
func (c *client) count(number uint64) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.outcomes[number])
}

// outcome returns the outcome for the number, and fails unless there was exactly one.
func (c *client) outcome(t testing.TB, number uint64) task.Outcome {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := len(c.outcomes[number]); n != 1 {
		t.Fatalf("task number %d: Done was called %d times, want once", number, n)
	}
	return c.outcomes[number][0].o
}

// wantNoOutcome fails if Done was called for the number.
func (c *client) wantNoOutcome(t testing.TB, number uint64) {
	t.Helper()
	if n := c.count(number); n != 0 {
		t.Fatalf("task number %d: Done was called %d times (%+v), want none", number, n, c.outcomes[number])
	}
}

// newTask returns a valid task with a deadline in a minute.
func newTask(function, payload string) task.Task {
	return task.Task{
		Function: function, Payload: []byte(payload), Deadline: time.Now().Add(time.Minute), MaxAttempts: 3,
	}
}

// ownTask returns a task with an ID that the client chose.
func ownTask(id, function, payload string) task.Task {
	tk := newTask(function, payload)
	tk.ID, tk.OwnID = id, true
	tk.Fingerprint = tk.Content()
	return tk
}

// submit submits one task, which must be accepted.
func submit(t testing.TB, d *Dispatcher, c *client, number uint64, tk task.Task) Ticket {
	t.Helper()
	batch := []Submission{{Number: number, Task: tk}}
	d.Submit(c, batch)
	if batch[0].Err != nil {
		t.Fatalf("task number %d was refused: %v", number, batch[0].Err)
	}
	return batch[0].Ticket
}

func attach(t testing.TB, d *Dispatcher, id string, slots int, functions ...string) *session {
	t.Helper()
	ses, err := d.attach(Registration{WorkerID: id, Slots: slots, Functions: functions})
	if err != nil {
		t.Fatal(err)
	}
	return ses
}

// next takes the next frame.
func next(t testing.TB, ses *session) Frame {
	t.Helper()
	var f Frame
	if err := ses.Next(&f); err != nil {
		t.Fatalf("worker %s: Next: %v", ses.WorkerID(), err)
	}
	return f
}

// assigned takes the next frame that is more than acknowledgements; the committer decides
// when those come. The frame must assign exactly one task.
func assigned(t testing.TB, ses *session) Assignment {
	t.Helper()
	f := next(t, ses)
	for onlyAcks(&f) {
		f = next(t, ses)
	}
	if len(f.Assign) != 1 {
		t.Fatalf("worker %s: %d assignments in the frame %+v, want 1", ses.WorkerID(), len(f.Assign), f)
	}
	return f.Assign[0]
}

// wantNoFrame fails if there is anything to send to the worker.
func wantNoFrame(t testing.TB, ses *session) {
	t.Helper()
	var f Frame
	if ses.take(&f) && !onlyAcks(&f) {
		t.Fatalf("worker %s: was given %+v, want nothing", ses.WorkerID(), f)
	}
}

// onlyAcks reports whether a frame has only acknowledgements. Most tests skip such
// frames; acknowledgements have their own tests.
func onlyAcks(f *Frame) bool { return len(f.Assign)+len(f.Cancel) == 0 && !f.Heartbeat && !f.Drain }

func answer(ses *session, a Assignment, output string) {
	ses.Results([]Result{{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token, Output: []byte(output)}})
}

func fail(ses *session, a Assignment, f task.Failure) {
	ses.Results([]Result{{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token, Failure: &f}})
}

// wantSucceeded fails unless the task ended with the output.
func wantSucceeded(t testing.TB, o task.Outcome, output string) {
	t.Helper()
	if o.State != task.Succeeded || string(o.Result) != output {
		t.Fatalf("outcome %v %q %+v, want SUCCEEDED %q", o.State, o.Result, o.Failure, output)
	}
}

// checkEmpty fails unless the dispatcher holds nothing and its state is consistent.
func checkEmpty(t testing.TB, d *Dispatcher) {
	t.Helper()
	if c := d.Info().Counts; c.Sessions+c.Queued+c.Scheduled+c.Running+c.Bytes != 0 {
		t.Fatalf("the dispatcher still holds %+v", c)
	}
	checkInvariants(t, d)
}

func checkInvariants(t testing.TB, d *Dispatcher) {
	t.Helper()
	if err := d.Check(); err != nil {
		t.Fatal(err)
	}
}

// frameReader is a worker that reads continuously. It sends heartbeats only if the test
// calls Heard.
type frameReader struct {
	ses    *session
	frames chan Frame // a copy of each
	err    chan error
	rest   []Assignment // of the last frame, for task
}

// readFrames reads ses until it ends. Call it inside a bubble.
func readFrames(ses *session) *frameReader {
	p := &frameReader{ses: ses, frames: make(chan Frame, 1024), err: make(chan error, 1)}
	go func() {
		var f Frame
		for {
			if err := ses.Next(&f); err != nil {
				p.err <- err
				return
			}
			if onlyAcks(&f) {
				continue
			}
			c := f
			c.Assign, c.Cancel, c.Acked = slices.Clone(f.Assign), slices.Clone(f.Cancel), slices.Clone(f.Acked)
			p.frames <- c
		}
	}()
	return p
}

func name(i int) string { return fmt.Sprintf("w%d", i) }

// idlePeers are balancers that hold no task.
type idlePeers struct {
	since  time.Time
	reload chan struct{}
}

func (idlePeers) DeliverResults(context.Context, []LateResult) error { return nil }
func (idlePeers) Dropped(string)                                     {}
func (p idlePeers) Reload()                                          { loop.Wake(p.reload) }
func (idlePeers) OutOfContact() bool                                 { return false }
func (p idlePeers) RunningSince() time.Time                          { return p.since }
func (idlePeers) Watcher() *watch.Watcher                            { return nil }
func (idlePeers) Tasks() Tasks                                       { return nil }

func (idlePeers) AlertTasks(_ context.Context, _ uint32, ids []string) ([]string, error) {
	return ids, nil
}
