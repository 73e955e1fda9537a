package conformance

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"time"

	"reparto/internal/lab/conformance/script"
)

// driver is the process under examination, and what it has reported.
type driver struct {
	process *os.Process
	ops     chan []byte
	log     []string // the lines of stderr

	hello, exit  *script.Event
	begun, ended map[string]*script.Event // by task
	programs     map[string]*script.Event // by task
	order        []string                 // the tasks, as they began
	done         map[int]*script.Event    // by call
	emitted      map[string]int           // by task: how many calls of emit have returned
	steps        map[string][]string      // by task: the steps whose functions have begun
	rehearses    map[string]bool          // by task: it may save steps, so its SDK may call the handler again
	items        []script.Event           // of all output calls, and the pieces of all streams
	calls        int
	slots        int
	mayExit      bool // the row expects the worker to end
	gone         bool // the process has ended
}

// queued is more operations or frames than a row sends without waiting for the SDK.
const queued = 1024

// launch starts the driver and waits for its hello.
func (x *scene) launch(command []string) {
	cmd := exec.CommandContext(x.ctx, command[0], command[1:]...)
	cmd.WaitDelay = 5 * time.Second // a child of the driver may keep its output open
	cmd.Stdout = x.lines(x.handleEvent)
	cmd.Stderr = x.lines(func(line string) {
		x.note("stderr", line)
		x.driver.log = append(x.driver.log, line)
	})
	stdin, err := cmd.StdinPipe()
	x.ok(err)
	x.ok(cmd.Start())
	x.cleanup(func() { _ = stdin.Close() }) // Wait may have closed it
	x.driver = driver{
		process: cmd.Process, ops: make(chan []byte, queued), programs: map[string]*script.Event{}, steps: map[string][]string{},
		begun: map[string]*script.Event{}, ended: map[string]*script.Event{}, done: map[int]*script.Event{}, emitted: map[string]int{},
		rehearses: map[string]bool{},
	}
	x.cleanup(func() { close(x.driver.ops) })
	x.running.Go(func() {
		for line := range x.driver.ops {
			_, _ = stdin.Write(line) // Wait reports the end of the process
		}
	})
	x.running.Go(func() {
		_ = cmd.Wait() // ProcessState has the reason
		x.post(func() {
			x.note("process", cmd.ProcessState)
			x.driver.gone = true
			x.check(x.driver.mayExit, "the driver ended unexpectedly: %v", cmd.ProcessState)
		})
	})
	x.until("the driver's hello", func() bool { return x.driver.hello != nil })
}

// lines returns a writer that posts each line to handle.
func (x *scene) lines(handle func(string)) *script.LineWriter {
	return &script.LineWriter{Handle: func(line string) { x.post(func() { handle(line) }) }}
}

// handleEvent records an event, and checks the rules that hold in every row.
func (x *scene) handleEvent(line string) {
	x.note("event", line)
	d, e := &x.driver, &script.Event{}
	err := json.Unmarshal([]byte(line), e)
	x.check(err == nil, "a line on stdout is not an event: %v; write logs to stderr", err)
	switch e.Ev {
	case "hello":
		d.hello = e
	case "begin":
		if d.ended[e.Task] != nil && d.rehearses[e.Task] {
			delete(d.ended, e.Task)
			return
		}
		x.check(d.begun[e.Task] == nil, "task %s began twice", e.Task)
		d.begun[e.Task], d.order = e, append(d.order, e.Task)
		x.check(len(d.begun)-len(d.ended) <= d.slots, "more than %d handlers run at once", d.slots)
	case "end":
		d.ended[e.Task] = e
	case "program":
		d.programs[e.Task] = e
	case "emitted":
		d.emitted[e.Task] = int(e.N)
	case "step":
		d.steps[e.Task] = append(d.steps[e.Task], e.Text)
	case "item":
		d.items = append(d.items, *e)
	case "exit":
		d.exit = e
		x.check(d.mayExit, "the worker ended unexpectedly: %s", e.Error)
	case "done":
		x.check(d.done[e.Call] == nil, "call %d ended twice", e.Call)
		d.done[e.Call] = e
	default:
		x.check(false, "unknown event %q: see docs/internals/sdk-drivers.md", e.Ev)
	}
}

func (x *scene) op(o script.Op) {
	line, err := json.Marshal(o)
	x.ok(err)
	x.note("op", string(line))
	x.driver.ops <- append(line, '\n')
}

func (x *scene) signal(s os.Signal) {
	x.note("signal", s)
	x.driver.mayExit = true
	x.ok(x.driver.process.Signal(s))
}

// event waits until events has the key.
func event[K comparable](x *scene, what string, events map[K]*script.Event, key K) *script.Event {
	x.until(fmt.Sprint(what, " ", key), func() bool { return events[key] != nil })
	return events[key]
}
