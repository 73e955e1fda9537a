package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"reparto/worker"
)

// The test binary runs as a worker, or as a worker's command, if its first argument is
// one of these.
const (
	runWorker     = "crash-worker"  // ADDRESS,… WORKER_ID JOURNAL
	runHomeWorker = "home-worker"   // the same, for the functions with a home
	runCommand    = "crash-command" // JOURNAL
)

// Functions of the crash test.
const (
	sumFunction     = "sum"
	pausedFunction  = "sum.paused"  // paused from time to time
	commandFunction = "sum.command" // a command run by the real worker binary
)

// work is the payload of a task. It determines what the handler does.
type work struct {
	X, Y     int
	Takes    time.Duration
	Behavior behavior
	Padding  string
	Digits   int // the result has at least so many
}

// sum returns the result of a task that succeeds.
func (w *work) sum() string { return fmt.Sprintf("%0*d", w.Digits, w.X+w.Y) }

// behavior is the way in which a handler ends.
type behavior string

const (
	sums         behavior = "sums"          // returns X + Y
	asksTwice    behavior = "asks twice"    // attempts 1 and 2 ask for a retry
	asksAlways   behavior = "asks always"   // each attempt asks for a retry
	fails        behavior = "fails"         // fails permanently
	panics       behavior = "panics"        //
	hangs        behavior = "hangs"         // attempt 1 returns when its context ends
	killsOnce    behavior = "kills once"    // attempt 1 kills its worker
	killsWorkers behavior = "kills workers" // each attempt kills its worker
)

// Reasons of the failures that handlers return.
const (
	reasonAgain   = "AGAIN"
	reasonRefused = "REFUSED"
)

// event is a line in the journal of a worker process.
type event struct {
	TaskID   string
	Attempt  int
	WorkerID string
	At       time.Time
	Ended    bool   // the attempt has ended; otherwise it has started
	Error    string // if Ended: why there is no result
}

// journal records the attempts of one worker process. Each entry is written before the
// attempt starts.
type journal struct {
	file     *os.File
	workerID string
}

func openJournal(path, workerID string) (*journal, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	return &journal{f, workerID}, err
}

func (j *journal) write(e event) {
	e.WorkerID, e.At = j.workerID, time.Now()
	line, err := json.Marshal(e)
	if err == nil {
		_, err = j.file.Write(append(line, '\n'))
	}
	if err != nil { // without its entry, an attempt would look like a fault of the balancer
		fmt.Fprintln(os.Stderr, "journal:", err)
		os.Exit(1)
	}
}

// handle runs a task and records its start and end.
func (j *journal) handle(ctx context.Context, t worker.Task) (result []byte, err error) {
	j.write(event{TaskID: t.ID, Attempt: t.Attempt})
	defer func() {
		e := event{TaskID: t.ID, Attempt: t.Attempt, Ended: true}
		if err != nil {
			e.Error = err.Error()
		}
		j.write(e)
	}()
	var w work
	if err := json.Unmarshal(t.Payload, &w); err != nil {
		return nil, err
	}
	return w.do(ctx, t.Attempt)
}

func (w *work) do(ctx context.Context, attempt int) ([]byte, error) {
	if w.Behavior == hangs && attempt == 1 {
		<-ctx.Done()
	}
	select {
	case <-time.After(w.Takes):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	switch {
	case w.Behavior == asksTwice && attempt <= 2, w.Behavior == asksAlways:
		return nil, worker.Fail(reasonAgain, worker.Retry(errors.New("try again"), 0))
	case w.Behavior == fails:
		return nil, worker.Fail(reasonRefused, errors.New("refused"))
	case w.Behavior == panics:
		panic("as asked")
	case w.Behavior == killsOnce && attempt == 1, w.Behavior == killsWorkers:
		self, err := os.FindProcess(os.Getpid())
		if err == nil {
			err = self.Kill()
		}
		if err != nil {
			return nil, err
		}
		select {} // until the signal arrives
	}
	return []byte(w.sum()), nil
}

// playRole runs the test binary in the role that its arguments select. It returns false
// if they select none.
func playRole(args []string) (code int, played bool) {
	var err error
	switch {
	case len(args) == 4 && args[0] == runWorker:
		err = crashWorker(args[1], args[2], args[3], sumFunction, pausedFunction)
	case len(args) == 4 && args[0] == runHomeWorker:
		err = crashWorker(args[1], args[2], args[3], orderedFunction, limitedFunction)
	case len(args) == 2 && args[0] == runCommand:
		return crashCommand(args[1]), true
	default:
		return 0, false
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1, true
	}
	return 0, true
}

// crashWorker runs tasks for the balancers at all addresses, which have commas between
// them.
func crashWorker(addresses, id, path string, functions ...string) error {
	j, err := openJournal(path, id)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	all := strings.Split(addresses, ",")
	ended := make(chan error, len(all))
	for _, address := range all {
		conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return err
		}
		defer conn.Close()
		h := worker.Handlers{}
		for _, f := range functions {
			h[f] = j.handle
		}
		go func() {
			ended <- worker.Run(ctx, conn, h, worker.Options{ID: id, Slots: 4, Prefetch: 2, DrainTimeout: 300 * time.Millisecond})
		}()
	}
	for range all {
		if err := <-ended; err != nil {
			return err
		}
	}
	return nil
}

// crashCommand is the command that the real worker binary runs with --exec. It returns
// the exit status.
func crashCommand(path string) int {
	const tryAgain = 75
	attempt, err := strconv.Atoi(os.Getenv("REPARTO_TASK_ATTEMPT"))
	if err != nil {
		return 1
	}
	payload, err := io.ReadAll(os.Stdin)
	if err != nil {
		return 1
	}
	j, err := openJournal(path, strings.TrimSuffix(filepath.Base(path), filepath.Ext(path)))
	if err != nil {
		return 1
	}
	result, err := j.handle(context.Background(), worker.Task{ID: os.Getenv("REPARTO_TASK_ID"), Attempt: attempt, Payload: payload})
	if err != nil && strings.Contains(err.Error(), "again") {
		return tryAgain
	} else if err != nil {
		return 1
	}
	os.Stdout.Write(result)
	return 0
}

// readJournals returns the entries of all workers by task ID. It ignores an incomplete
// last line, which a killed worker may leave.
func readJournals(t *testing.T, dir string) map[string][]event {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no worker has written to %s: %v", dir, err)
	}
	events := map[string][]event{}
	for _, path := range paths {
		f, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		for lines := bufio.NewScanner(f); lines.Scan(); {
			var e event
			if json.Unmarshal(lines.Bytes(), &e) == nil {
				events[e.TaskID] = append(events[e.TaskID], e)
			}
		}
		f.Close()
	}
	return events
}
