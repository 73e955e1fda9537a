//go:build unix

package manual

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/test/testkit"
	"reparto/repartotest"
	"reparto/worker"
)

// runner is the process that runs all pages of one language, one after another. The test and the process call each
// other through a balancer that the pages don't see.
type runner struct {
	programs
	language string
	process  *testkit.Process
	control  *client.Client
	current  atomic.Pointer[example]
}

type request struct {
	Name    string `json:"name"`
	Address string `json:"address,omitempty"`
	Args    []any  `json:"args,omitempty"`
}

func startRunner(t *testing.T, language string, p programs) *runner {
	b := repartotest.Start(t)
	r := &runner{programs: p, language: language, control: b.Client()}
	r.env = append(r.env, "GUIDES_CONTROL="+b.Address(), "PATH="+os.Getenv("PATH"))
	own := func(ctx context.Context, _ worker.Task, call request) (any, error) {
		return r.current.Load().answer(ctx, call)
	}
	b.Work(worker.Handlers{"own": worker.JSON(own)}, worker.Options{Log: slog.New(slog.DiscardHandler)})
	r.process = r.startProcess(t, b, p.runner...)
	return r
}

func (r *runner) startProcess(t *testing.T, b *repartotest.Balancer, command ...string) *testkit.Process {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir, cmd.Env = t.TempDir(), append(slices.Clone(r.env), "REPARTO_BALANCER="+b.Address())
	return testkit.Start(t, cmd)
}

// A standIn plays a function of the reader. It gets the arguments with spaces between them. Its context ends when
// the page's code cancels the call, or with the check. In Python, its error is a ConnectionError.
type standIn func(ctx context.Context, args string) (any, error)

// example is one page in one language, with a balancer of its own.
type example struct {
	*testing.T
	*runner
	source   source
	ctx      context.Context // ends with the check, or after testkit.Patience
	balancer *repartotest.Balancer
	client   *client.Client
	ran      map[string]bool // functions, files and commands

	mu       sync.Mutex
	standIns map[string]standIn
	ownCalls map[string][]string
}

func (r *runner) open(t *testing.T, s source) *example {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	t.Cleanup(cancel)
	b := repartotest.Start(t)
	e := &example{
		T: t, runner: r, source: s, ctx: ctx, balancer: b, client: b.Client(),
		ran: map[string]bool{}, standIns: map[string]standIn{}, ownCalls: map[string][]string{},
	}
	r.current.Store(e)
	e.must(e.send("open", request{Name: s.name(), Address: b.Address()}))
	t.Cleanup(func() { e.must(e.send("close", request{})) })
	return e
}

// send returns the runner's answer: a string as it is, and any other value as JSON.
func (e *example) send(method string, r request) (string, error) {
	payload, err := json.Marshal(r)
	noError(e.T, err)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(e.ctx), testkit.Patience)
	defer cancel()
	out, err := e.control.Submit(ctx, client.Task{Function: method, Payload: payload})
	if err != nil || len(out.Result) == 0 {
		return "", err
	}
	var value any
	noError(e.T, json.Unmarshal(out.Result, &value))
	return asText(value), nil
}

func asText(value any) string {
	if text, ok := value.(string); ok {
		return text
	}
	encoded, _ := json.Marshal(value) // the value came from JSON
	return string(encoded)
}

// work starts the page's worker.
func (e *example) work() {
	e.Helper()
	e.must(e.send("work", request{}))
}

// try calls a function of the page by the name that it has in Go and TypeScript, and returns its result as send does.
func (e *example) try(function string, args ...any) (string, error) {
	if e.language == "python" {
		function = snakeCase(function)
	}
	e.ran[function] = true
	return e.send("call", request{Name: function, Args: args})
}

// call is try for a call that must succeed.
func (e *example) call(function string, args ...any) string {
	e.Helper()
	result, err := e.try(function, args...)
	noError(e.T, err)
	return result
}

// start runs the one of these files that the page has in this language: a program, or tests.
func (e *example) start(files ...string) *testkit.Process {
	e.Helper()
	for _, name := range files {
		if e.source.files[name] != "" {
			e.ran[name] = true
			return e.startProcess(e.T, e.balancer, e.file(e.source.name(), name)...)
		}
	}
	e.Fatalf("the page has none of the files %q", files)
	return nil
}

// commands returns the calls of the program reparto in the page's blocks of sh.
func (e *example) commands() []string {
	lines := strings.Split(e.source.source(e.T, "sh").module, "\n")
	return slices.DeleteFunc(lines, func(line string) bool { return !strings.HasPrefix(line, "reparto ") })
}

// enter runs the page's next command that contains this text, and returns what it has printed.
func (e *example) enter(text string) string {
	e.Helper()
	for _, command := range e.commands() {
		if strings.Contains(command, text) && !e.ran[command] {
			e.ran[command] = true
			script := `"$0"` + strings.TrimPrefix(command, "reparto")
			p := e.startProcess(e.T, e.balancer, "sh", "-c", script, binaries.Path(e, "client"))
			e.equal(p.Exit(), 0)
			return p.Output()
		}
	}
	e.Fatalf("the page has no further command with %q", text)
	return ""
}

// on sets what a function of the reader does. By default, it succeeds without a result.
func (e *example) on(function string, f standIn) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.standIns[function] = f
}

// returns lets a function of the reader return this value, or fail if the value is an error.
func (e *example) returns(function string, value any) {
	err, _ := value.(error)
	e.on(function, func(context.Context, string) (any, error) { return value, err })
}

// hold lets the calls of a function of the reader block until release is called, or they are cancelled.
func (e *example) hold(function string) (release func()) {
	released := make(chan struct{})
	e.on(function, func(ctx context.Context, _ string) (any, error) {
		select {
		case <-released:
		case <-ctx.Done():
		}
		return nil, ctx.Err()
	})
	return func() { close(released) }
}

func (e *example) answer(ctx context.Context, call request) (any, error) {
	var words []string
	for _, arg := range call.Args {
		words = append(words, asText(arg))
	}
	args := strings.Join(words, " ")
	e.mu.Lock()
	e.ownCalls[call.Name] = append(e.ownCalls[call.Name], args)
	f := e.standIns[call.Name]
	e.mu.Unlock()
	if f == nil {
		return json.RawMessage("null"), nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(e.ctx, cancel)()
	return f(ctx, args)
}

// calls waits for at least n calls of a function of the reader, and returns the arguments of all.
func (e *example) calls(function string, n int) (args []string) {
	e.Helper()
	testkit.Eventually(e, fmt.Sprintf("%s has %d calls", function, n), func() bool {
		e.mu.Lock()
		defer e.mu.Unlock()
		args = slices.Clone(e.ownCalls[function])
		return len(args) >= n
	})
	return args
}

// must ends the check if a call has failed.
func (e *example) must(_ any, err error) {
	e.Helper()
	noError(e.T, err)
}

// equal ends the check unless two values print alike.
func (e *example) equal(got, want any) {
	e.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		e.Fatalf("got %v; want %v", got, want)
	}
}

// contains ends the check unless a value prints with this text in it.
func (e *example) contains(got any, text string) {
	e.Helper()
	if !strings.Contains(fmt.Sprint(got), text) {
		e.Fatalf("got %v; want %q in it", got, text)
	}
}

// enqueue stores a task with the balancer's defaults.
func (e *example) enqueue(function, payload string) (id string) {
	e.Helper()
	id, err := e.client.Enqueue(e.ctx, client.DurableTask{Function: function, Payload: []byte(payload)})
	noError(e.T, err)
	return id
}

func (e *example) task(id string) client.TaskInfo {
	e.Helper()
	task, err := e.client.Get(e.ctx, id)
	noError(e.T, err)
	return task
}

func (e *example) tasks(f client.Filter) (tasks []client.TaskInfo) {
	e.Helper()
	for task, err := range e.client.List(e.ctx, f) {
		noError(e.T, err)
		tasks = append(tasks, task)
	}
	return tasks
}

// finish skips a task's delay and backoffs, and demands that the task ends in this state.
func (e *example) finish(id string, want client.State) client.TaskInfo {
	e.Helper()
	err := e.balancer.Finish(e.ctx, id)
	task := e.task(id)
	if task.State != want {
		e.Fatalf("a task of %s is %s (%v); want %s", task.Function, task.State, err, want)
	}
	return task
}

// suspended waits until a task has run, and waits for a retry, a snooze or the like.
func (e *example) suspended(id string) (task client.TaskInfo) {
	e.Helper()
	testkit.Eventually(e, "the task waits after an attempt", func() bool {
		task = e.task(id)
		noError(e.T, task.Err)
		return task.State == client.Scheduled && len(task.Attempts) > 0
	})
	return task
}

// demandAllHasRun fails for each function, file, command and handler of the page that the check has left out.
func (e *example) demandAllHasRun() {
	for _, name := range append(e.source.entryPoints(), e.commands()...) {
		if !e.ran[name] {
			e.Errorf("the check does not run %q", name)
		}
	}
	hasWorker := false
	for f, err := range admin.New(e.client).Functions(e.ctx) {
		noError(e.T, err)
		hasWorker = hasWorker || f.Workers > 0
		hasRun := f.Succeeded+f.Failed > 0
		for _, task := range e.tasks(client.Filter{Function: f.Name}) {
			hasRun = hasRun || len(e.task(task.ID).Attempts) > 0
		}
		if f.Workers > 0 && !hasRun {
			e.Errorf("the check does not run the handler of %s", f.Name)
		}
	}
	if !hasWorker && strings.Contains(strings.ToLower(e.source.module), "worker.task") {
		e.Error("the check does not run the page's handlers")
	}
}
