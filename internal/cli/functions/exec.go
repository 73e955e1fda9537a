package functions

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"reparto/gen/reason"
	"reparto/worker"
)

// Exit statuses of commands. exitBadInput is EX_DATAERR of sysexits.h: the payload is at fault.
// exitRetry is EX_TEMPFAIL: the command asks for another attempt. The other two are a shell's
// statuses for a command that is not executable or not found.
const (
	exitBadInput      = 65
	exitRetry         = 75
	exitNotExecutable = 126
	exitNotFound      = 127
)

// Reasons of a command's failure.
const (
	reasonExitStatus     = string(reason.ExitStatus)
	reasonExecFailed     = string(reason.ExecFailed)
	reasonInvalidPayload = string(reason.InvalidPayload)
	reasonResultTooLarge = string(reason.ResultTooLarge)
)

// ExecOptions configure a command that implements a function. Zero and negative values
// mean the default.
type ExecOptions struct {
	// KillAfter is the time between SIGTERM and SIGKILL for a command that must end. It
	// also limits how long background processes may keep the output open after the
	// command has ended. Default 5 s.
	KillAfter time.Duration
	// MaxOutput is the maximum size of a result on standard output, in bytes. A command
	// that writes more is ended, and its task fails with RESULT_TOO_LARGE. Default 3
	// MiB, as in the balancer; for ExecStream, no limit.
	MaxOutput int
	// MaxLog is the maximum number of bytes of standard error logged for each task. The
	// rest is dropped, and one line reports its size. Default 64 KiB.
	MaxLog int
	// Env is the command's environment, to which Exec adds its own variables. Nil: the
	// environment of this process.
	Env []string
	// Stopping is closed when the worker begins to stop. A task is then given back if a signal
	// from outside ends its command. Nil: such a task fails.
	Stopping <-chan struct{}
	// Log receives standard error, one line at a time, at level INFO. Nil: it is
	// dropped.
	Log *slog.Logger
	// TaskLog also sends each line of standard error to the task's output, whatever MaxLog is.
	TaskLog bool
	// Emit also sends standard output to the task's output, as data.
	Emit bool
}

func (o ExecOptions) complete() ExecOptions {
	if o.KillAfter <= 0 {
		o.KillAfter = 5 * time.Second
	}
	if o.MaxLog <= 0 {
		o.MaxLog = 64 << 10
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o
}

// ParseExec splits NAME=COMMAND, as given on a command line. It does not check whether
// NAME is a valid function name.
func ParseExec(spec string) (name, command string, err error) {
	name, command, ok := strings.Cut(spec, "=")
	name, command = strings.TrimSpace(name), strings.TrimSpace(command)
	if !ok || name == "" || command == "" {
		return "", "", fmt.Errorf("%q is not NAME=COMMAND; give a function and what runs it, such as rev=rev or words='wc -w'", spec)
	}
	if strings.ContainsRune(command, 0) {
		return "", "", fmt.Errorf("the command of %q has a zero byte in it", name)
	}
	return name, command, nil
}

// Exec returns a handler that runs a command once for each task. The command is run by
// the shell (/bin/sh -c; cmd /C on Windows), so pipes and quotes work as at a prompt.
//
// The payload is the command's standard input, which it need not read. Its standard
// output, unchanged, is the result. Its standard error goes to the log.
//
// The environment contains REPARTO_TASK_ID, REPARTO_TASK_FUNCTION, REPARTO_TASK_ATTEMPT
// and REPARTO_TASK_METADATA. The last is the task's metadata as a JSON object, {} if
// there is none. It is one variable because clients choose the keys, which may contain
// any characters. No flag of our commands begins with task-, so a Reparto client in the
// command does not read these variables as its own settings. REPARTO_FUNCTION and
// REPARTO_ATTEMPT repeat two of them, for commands of version 0.1.0; our programs ignore them
// while they do.
//
// REPARTO_TASK_OWNER and REPARTO_TASK_ENQUEUED are those of worker.Task, or empty. The time has the form of RFC 3339.
//
// REPARTO_TASK_INPUTS is a directory with a file for each input; see writeInputs. The
// variable is never empty, since "$REPARTO_TASK_INPUTS"/* would then name all of /.
//
// Exit status 0 means success, 75 a failure with a request for another attempt, and any
// other a final failure. The failure's message is the last line of standard error, its
// stack the end of that, its reason EXIT_STATUS, and its type exit-N for the status N.
// Status 65 has the reason INVALID_PAYLOAD instead, which does not count against the worker.
//
// If the command can't be started (the shell exits with 126, not executable, or 127, not
// found), another attempt is requested too, because another worker may have the command:
// reason EXEC_FAILED.
//
// When ctx ends, the command and all processes it has started get SIGTERM, and after
// KillAfter SIGKILL. Processes that still run after the command has ended are killed,
// so none outlives its task. How far this reaches depends on the system:
//
//   - On Linux, if the program has called Supervise, it covers all descendants, even if
//     the program itself is killed. Supervise lists the exceptions.
//   - On other Unix systems, or without Supervise, it covers the command's process
//     group, as long as the program lives.
//   - On Windows, only the shell is killed, at once.
func Exec(command string, o ExecOptions) worker.Handler {
	o = o.complete()
	if o.MaxOutput <= 0 {
		o.MaxOutput = 3 << 20
	}
	return func(ctx context.Context, t worker.Task) ([]byte, error) {
		var result bytes.Buffer
		if err := o.run(ctx, command, t, bytes.NewReader(t.Payload), &result); err != nil {
			return nil, err
		}
		return result.Bytes(), nil
	}
}

// ExecStream is Exec for payloads and results of any size.
func ExecStream(command string, o ExecOptions) worker.StreamHandler {
	o = o.complete()
	return func(ctx context.Context, t worker.Task, in io.Reader, out io.Writer) error {
		return o.run(ctx, command, t, &lockedReader{r: in}, out)
	}
}

func (o ExecOptions) run(ctx context.Context, command string, t worker.Task, payload io.Reader, result io.Writer) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stdout := &resultWriter{to: result, limit: o.MaxOutput, stop: cancel}
	stderr := &lineLogger{ctx: ctx, toTask: o.TaskLog, room: o.MaxLog, log: o.Log.With("task_id", t.ID, "function", t.Function, "attempt", t.Attempt)}

	inputs, err := writeInputs(ctx, t.Inputs)
	switch {
	case err == nil:
		defer func() { _ = os.RemoveAll(inputs) }() // what can't be removed is left to the system
	case len(t.Inputs) == 0:
		inputs = os.DevNull // such a task must also run on a read-only file system
	default:
		return err
	}

	endData := func() error { return nil }
	if o.Emit {
		data := startEmitter(ctx)
		stdout.to, endData = io.MultiWriter(result, data), data.close
	}
	started := time.Now()
	status, err := o.execute(ctx, command, append(o.environment(t), inputsVariable+"="+inputs), payload, stdout, stderr)
	stderr.close()
	if unsent := endData(); stdout.failed == nil && ctx.Err() == nil {
		stdout.failed = unsent
	}
	if e, ok := errors.AsType[*startError](err); ok {
		return worker.WithStack(notStarted(ctx, e.err), "")
	}
	o.Log.Debug("command ended", "task_id", t.ID, "function", t.Function, "status", status, "took", time.Since(started))
	return worker.WithStack(o.result(ctx, status, err, stdout, stderr), stderr.end())
}

// environment returns the command's environment.
func (o ExecOptions) environment(t worker.Task) []string {
	env := o.Env
	if env == nil {
		env = os.Environ()
	}
	attempt, enqueued := strconv.Itoa(t.Attempt), ""
	if !t.Enqueued.IsZero() {
		enqueued = t.Enqueued.UTC().Format(time.RFC3339Nano)
	}
	return append(slices.Clip(env), "REPARTO_TASK_ID="+t.ID, "REPARTO_TASK_FUNCTION="+t.Function,
		"REPARTO_TASK_ATTEMPT="+attempt, "REPARTO_TASK_METADATA="+metadataJSON(t.Metadata),
		"REPARTO_TASK_OWNER="+t.Owner, "REPARTO_TASK_ENQUEUED="+enqueued,
		"REPARTO_FUNCTION="+t.Function, "REPARTO_ATTEMPT="+attempt)
}

// metadataJSON returns at most 98,816 bytes for metadata that a balancer accepts (16
// KiB in 64 entries, each byte at worst escaped as \u00XX). Linux limits a variable to
// 128 KiB.
func metadataJSON(m map[string]string) string {
	if len(m) == 0 {
		return "{}"
	}
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(m) // strings can always be encoded
	return strings.TrimSuffix(b.String(), "\n")
}

// startError means that a command could not be started.
type startError struct{ err error }

func (e *startError) Error() string { return e.err.Error() }
func (e *startError) Unwrap() error { return e.err }

// executeGroup runs a command in its own process group. It returns the exit status, or
// -1 if there is none, and an error from exec.Cmd.Wait or a *startError.
func (o ExecOptions) executeGroup(ctx context.Context, command string, env []string, payload io.Reader, stdout, stderr io.Writer) (status int, err error) {
	cmd := shell(ctx, command)
	cmd.Stdin = payload
	cmd.Stdout, cmd.Stderr = stdout, stderr
	cmd.Env = env
	// WaitDelay starts when ctx ends or the command exits. After it, Wait kills the
	// shell and closes the pipes, which ends the copying of output.
	cmd.WaitDelay = o.KillAfter
	group, err := newGroup(cmd)
	if err != nil {
		return -1, &startError{err}
	}
	if err := cmd.Start(); err != nil {
		group.end(0)
		return -1, &startError{err}
	}
	err = cmd.Wait()
	group.end(o.KillAfter)
	return cmd.ProcessState.ExitCode(), err
}

// CheckShell returns an error with a remedy if this machine has no shell to run commands, as in Reparto's image.
func CheckShell() error {
	_, err := exec.LookPath(shellProgram)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, exec.ErrNotFound) {
		return fmt.Errorf("the shell %s is missing: copy the worker into an image that has a shell and your "+
			"programs (docs/guides/exec.md)", shellProgram)
	}
	return nil
}

// notStarted requests another attempt: the cause may be temporary, or limited to this
// machine.
func notStarted(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if missing := CheckShell(); missing != nil {
		err = missing
	}
	return worker.Retry(worker.Fail(reasonExecFailed, fmt.Errorf("the command did not start: %w", err)), 0)
}

// result converts the way a command ended into the task's error; nil if it succeeded.
func (o ExecOptions) result(ctx context.Context, status int, err error, stdout *resultWriter, stderr *lineLogger) error {
	switch {
	case errors.Is(stdout.failed, errOutput):
		return worker.Fail(reasonResultTooLarge, fmt.Errorf(
			"the command wrote more than %d bytes to its standard output: raise the worker's --max-output",
			o.MaxOutput))
	case stdout.failed != nil: // perhaps another worker has more space
		return worker.Retry(fmt.Errorf("the command's output can't be kept: %w", stdout.failed), 0)
	case err == nil, status == 0 && errors.Is(err, exec.ErrWaitDelay) && ctx.Err() == nil:
		// A background process kept the output open, but the command itself succeeded
		// and its output is complete.
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case o.stoppedWithWorker(ctx, err):
		return giveBack(err)
	}
	text := stderr.last
	if text == "" {
		text = err.Error() // exit status 3, signal: killed
	}
	failed := errors.New(text)
	if status > 0 {
		failed = worker.WithErrorType(failed, "exit-"+strconv.Itoa(status))
	}
	switch status {
	case exitBadInput:
		return worker.Fail(reasonInvalidPayload, failed)
	case exitRetry:
		return worker.Retry(worker.Fail(reasonExitStatus, failed), 0)
	case exitNotExecutable, exitNotFound:
		return worker.Retry(worker.Fail(reasonExecFailed, failed), 0)
	}
	return worker.Fail(reasonExitStatus, failed)
}
