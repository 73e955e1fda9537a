package commands

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"unicode/utf8"

	rpccode "google.golang.org/genproto/googleapis/rpc/code"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/text/visible"
)

// maxSummary is how many results the summary of --log classic lists.
const maxSummary = 10_000

// printer writes results in the order in which it receives them.
type printer struct {
	out      *bufio.Writer
	stdout   *watched // under out
	stderr   io.Writer
	function string
	json     *json.Encoder // nil for text
	classic  bool          // the lines come from the log: print nothing here
	raw      bool          // print a result as it is, and nothing if there is none
	bar      *display.Bar
	ownIDs   bool // the user chose the tasks' ids
	// oneScreen is true if results and errors both go to a terminal.
	oneScreen bool

	count   int // tasks
	failed  int
	summary []string
	omitted int // results that are missing in summary
}

func newPrinter(stdout *watched, stderr io.Writer, f *submitFlags, function string) *printer {
	p := &printer{out: bufio.NewWriterSize(stdout, 64<<10), stdout: stdout, stderr: stderr, function: function, classic: f.log.Classic(), raw: f.resultFile != "", ownIDs: f.task.ID != ""}
	if f.output.Value == "json" {
		p.json = json.NewEncoder(visible.JSONWriter(p.out))
		p.json.SetEscapeHTML(false)
	}
	return p
}

// result prints the outcome of a task. It returns an error only if writing fails.
func (p *printer) result(e *entry) error {
	p.count++
	if e.err != nil {
		p.failed++
	}
	p.bar.Add()
	if p.classic {
		p.remember(e)
		return p.stdout.failed()
	}
	if e.err != nil {
		details := ownID(p.ownIDs, e.id) + explain(e.err) + cli.TokenHint(e.err)
		if p.oneScreen && p.json == nil && !p.raw {
			return p.failureInPlace(details)
		}
		p.bar.Hide()
		// An error on standard error can't be reported.
		_, _ = fmt.Fprintf(p.stderr, "task %d: %s\n", p.count, details)
	}
	if p.json != nil {
		return p.json.Encode(p.object(e))
	}
	if p.raw {
		_, err := p.out.Write(e.out.Result) // nil beside an error
		return err
	}
	if e.err != nil {
		_, err := p.out.WriteString("ERROR: " + oneLine(e.err.Error()) + "\n")
		return err
	}
	_, err := p.out.Write(e.out.Result)
	if err == nil && !bytes.HasSuffix(e.out.Result, []byte("\n")) {
		err = p.out.WriteByte('\n')
	}
	return err
}

// failureInPlace prints a failure among the results. The first task needs no number.
func (p *printer) failureInPlace(details string) error {
	if p.count > 1 {
		details = fmt.Sprintf("task %d: %s", p.count, details)
	}
	_, err := p.out.WriteString("ERROR: " + details + "\n")
	return err
}

// remember keeps the result for the summary. The old client's had no empty results.
func (p *printer) remember(e *entry) {
	text := string(e.out.Result)
	if e.err != nil {
		text = "ERROR: " + e.err.Error()
	}
	switch {
	case text == "":
	case len(p.summary) < maxSummary:
		p.summary = append(p.summary, text)
	default:
		p.omitted++
	}
}

// flush writes buffered results.
func (p *printer) flush() error {
	if p.out.Buffered() > 0 {
		p.bar.HideForResults()
	}
	err := p.out.Flush()
	p.bar.Show()
	return err
}

// finish writes the remaining output and returns the command's error.
func (p *printer) finish() error {
	if err := p.flush(); err != nil {
		return err
	}
	p.bar.Close()
	if p.failed == 0 {
		return nil
	}
	if p.count == 1 || p.classic {
		return cli.Exit(cli.Failed, nil)
	}
	return cli.Exit(cli.Failed, fmt.Errorf("%d of %d tasks failed", p.failed, p.count))
}

// object is a task's outcome as --output json prints it: the StreamOutcome of the API with
// the function. Error is set whenever there is no result, and Failure too if the task has failed.
type object struct {
	TaskID   string         `json:"task_id,omitempty"`
	Function string         `json:"function"`
	Text     *string        `json:"text,omitempty"`
	Result   []byte         `json:"result,omitempty"` // if the result is not UTF-8
	Failure  *failureObject `json:"failure,omitempty"`
	Error    *errorObject   `json:"error,omitempty"`
	Attempt  int            `json:"attempt,omitempty"`
	WorkerID string         `json:"worker_id,omitempty"`
}

// failureObject is why a task has no result, as the API's Failure.
type failureObject struct {
	Reason     string `json:"reason,omitempty"`
	Message    string `json:"message"`
	Retry      bool   `json:"retry,omitempty"` // the worker asked for another attempt
	RetryAfter int64  `json:"retry_after_ms,omitempty"`
	Stack      string `json:"stack,omitempty"`
	ErrorType  string `json:"error_type,omitempty"`
	Step       string `json:"step,omitempty"`
}

// errorObject is why there is no result, as the API's Error. Without a code it repeats a failure.
type errorObject struct {
	Code       string            `json:"code,omitempty"`
	Reason     string            `json:"reason,omitempty"`
	Message    string            `json:"message"`
	RetryAfter int64             `json:"retry_after_ms,omitempty"` // 0: another try does not help
	Retry      bool              `json:"retry,omitempty"`          // RetryAfter is set, or the failure has Retry
	Metadata   map[string]string `json:"metadata,omitempty"`
}

func (p *printer) object(e *entry) *object {
	o := &object{TaskID: e.out.TaskID, Function: p.function, Attempt: e.out.Attempt, WorkerID: e.out.WorkerID}
	if failed, ok := errors.AsType[*client.TaskError](e.err); ok {
		o.TaskID, o.Attempt, o.WorkerID, o.Failure = failed.TaskID, failed.Attempt, failed.WorkerID, failureOf(failed)
		o.Error = &errorObject{Reason: failed.Reason, Message: failed.Message, Retry: failed.Retry}
		return o
	}
	if e.err != nil {
		o.Error = errorOf(e.err)
		if broken, ok := errors.AsType[*client.Error](e.err); ok {
			o.TaskID = cmp.Or(broken.TaskID, o.TaskID)
		}
		return o
	}
	if utf8.Valid(e.out.Result) {
		text := string(e.out.Result)
		o.Text = &text
	} else {
		o.Result = e.out.Result
	}
	return o
}

// failureOf converts an error for JSON output: the error of a task that failed, was
// cancelled or expired.
func failureOf(err error) *failureObject {
	if failed, ok := errors.AsType[*client.TaskError](err); ok {
		return &failureObject{
			Reason:     failed.Reason,
			Message:    failed.Message,
			Retry:      failed.Retry,
			RetryAfter: failed.RetryAfter.Milliseconds(),
			Stack:      failed.Stack,
			ErrorType:  failed.ErrorType,
			Step:       failed.Step,
		}
	}
	e := errorOf(err)
	return &failureObject{Reason: e.Reason, Message: e.Message}
}

// errorOf converts any other error for JSON output.
func errorOf(err error) *errorObject {
	if broken, ok := errors.AsType[*client.Error](err); ok {
		return &errorObject{code(broken), broken.Reason, broken.Message, broken.RetryAfter.Milliseconds(), broken.RetryAfter > 0, broken.Metadata}
	}
	return &errorObject{Code: "INVALID_ARGUMENT", Reason: string(reason.PayloadTooLarge), Message: err.Error()} // the error of a line that this command rejected
}

// code returns a status code by its name in the API, such as INVALID_ARGUMENT.
func code(err *client.Error) string { return rpccode.Code(err.Code).String() }

// explain returns an error with all its details, for people.
func explain(err error) string {
	text := oneLine(err.Error())
	if e, ok := errors.AsType[*client.TaskError](err); ok {
		text += " (" + display.Clean(e.Reason)
		if e.Attempt > 0 {
			text += fmt.Sprintf(", attempt %d", e.Attempt)
		}
		if e.WorkerID != "" {
			text += ", worker " + display.Clean(e.WorkerID)
		}
		return text + ")"
	}
	if e, ok := errors.AsType[*client.Error](err); ok {
		if e.Reason == "" {
			return text + " (" + code(e) + ")"
		}
		return text + " (" + code(e) + ", " + display.Clean(e.Reason) + ")"
	}
	return text
}

// watched is a writer that keeps its first error, because loggers drop write errors.
type watched struct {
	mu  sync.Mutex
	w   io.Writer
	err error
}

func (w *watched) Write(p []byte) (int, error) {
	n, err := w.w.Write(p)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil {
		w.err = err
	}
	return n, err
}

func (w *watched) failed() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// oneLine puts a message on one line and makes it safe for a terminal: a worker may have
// put anything into it.
func oneLine(s string) string {
	return display.Clean(strings.Join(strings.FieldsFunc(s, func(r rune) bool { return r == '\n' || r == '\r' }), " "))
}
