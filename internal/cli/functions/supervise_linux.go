package functions

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// supervisorName is the first argument of a supervisor and its process name. It differs
// from the worker's name, so that a command that kills all processes with that name
// does not kill the supervisors.
const supervisorName = "reparto-exec"

// supervising reports whether this program has called Supervise.
var supervising atomic.Bool

// Supervise must be called first in main. In a process that Exec has started as a
// supervisor it does not return. In any other process it returns at once, and from then
// on Exec runs each command below a supervisor.
//
// A supervisor is another process of this program. It starts the command and adopts
// orphaned descendants (PR_SET_CHILD_SUBREAPER). It kills them all when the command
// must end, or when this program has ended for any reason, which closes the socket
// between the two. Descendants can't escape by starting their own sessions or process
// groups. A supervisor whose command has left no process behind runs the next command.
//
// A supervisor can't kill a process that it may not signal (sudo), nor one that another
// program started on the command's behalf (a container, a job of at or systemd-run). If
// it is killed at the same time as this program, it kills nothing. A process that is
// blocked inside the kernel dies only when the kernel call returns.
func Supervise() {
	if len(os.Args) == 1 && os.Args[0] == supervisorName {
		os.Exit(supervise())
	}
	if _, err := os.Stat("/proc/self/exe"); err == nil {
		supervising.Store(true)
	}
}

// execute runs a command and returns its exit status, or -1 if there is none. The error
// is a *startError if the command was not started; otherwise it describes how the
// command ended, unless it succeeded.
func (o ExecOptions) execute(ctx context.Context, command string, env []string, payload io.Reader, stdout, stderr io.Writer) (status int, err error) {
	if !supervising.Load() {
		return o.executeGroup(ctx, command, env, payload, stdout, stderr)
	}
	if ctx.Err() != nil {
		return -1, &startError{ctx.Err()}
	}
	t, err := o.startTree(order{Command: command, Env: env}, payload, stdout, stderr)
	if err != nil {
		return -1, &startError{err}
	}
	return t.run(ctx, o.KillAfter)
}

// tree is a command with all its descendants, and the supervisor above them.
type tree struct {
	supervisor   *supervisor
	outputs      []*os.File // read ends of the tree's standard output and error
	copying      sync.WaitGroup
	status       chan ending   // gets one value, once the command itself has ended
	outputClosed chan struct{} // closed when no process can write to outputs any more
	exited       chan struct{} // closed when the supervisor has no descendant any more, or has ended itself
}

// ending describes how a command ended.
type ending struct {
	wait   syscall.WaitStatus
	failed error // why there is no wait status
	group  int   // the command's process group; 0: unknown
	// signalled says that the supervisor got SIGTERM before the command ended.
	signalled bool
	// alone says that the supervisor has no descendant left, and waits for another command.
	alone bool
}

// startTree starts a command below a supervisor. It writes to stdout and stderr until
// run returns.
func (o ExecOptions) startTree(start order, payload io.Reader, stdout, stderr io.Writer) (*tree, error) {
	var mine, its [3]*os.File // stdin, stdout, stderr
	closeAll := func(files [3]*os.File) {
		for _, f := range files {
			_ = f.Close() // Close on a nil file only returns an error
		}
	}
	defer func() { closeAll(its) }()
	for i := range mine {
		r, w, err := os.Pipe()
		if err != nil {
			closeAll(mine)
			return nil, err
		}
		if mine[i], its[i] = w, r; i > 0 {
			mine[i], its[i] = r, w
		}
	}
	s, err := supervisors.start(start, its[:], o.Env)
	if err != nil {
		closeAll(mine)
		return nil, err
	}
	t := &tree{
		supervisor: s, outputs: mine[1:],
		status: make(chan ending, 1), outputClosed: make(chan struct{}), exited: make(chan struct{}),
	}
	t.copying.Go(func() {
		_, _ = io.Copy(mine[0], payload) // the command may leave the payload unread
		_ = mine[0].Close()
	})
	var writing sync.WaitGroup
	for i, w := range []io.Writer{stdout, stderr} {
		writing.Go(func() {
			_, _ = io.Copy(w, t.outputs[i])
			_ = t.outputs[i].Close() // a later write by the command fails
		})
	}
	t.copying.Go(func() {
		writing.Wait()
		close(t.outputClosed)
	})
	t.copying.Go(func() {
		end := readEnding(s.reports)
		t.status <- end
		for !end.alone && s.reports.Scan() { // the supervisor exits after its last descendant
		}
		_ = mine[0].Close() // ends a copy of the payload that is still blocked
		close(t.exited)
	})
	return t, nil
}

// readEnding reads the supervisor's report about one command: first its process group,
// then how it ended.
func readEnding(lines *bufio.Scanner) (e ending) {
	for lines.Scan() {
		what, value, _ := strings.Cut(lines.Text(), " ")
		switch n, err := strconv.Atoi(value); {
		case what == "failed":
			e.failed = &startError{errors.New(value)}
			return e
		case what == "signalled":
			e.signalled = true
		case what == "alone":
			e.alone = true
		case err != nil:
		case what == "started":
			e.group = n
		case what == "ended":
			e.wait = syscall.WaitStatus(n)
			return e
		}
	}
	e.failed, e.alone = stopError{errors.New("its supervisor was killed")}, false
	return e
}

// run waits for the command, and for its descendants as described at Exec. When it
// returns, all of them have ended.
func (t *tree) run(ctx context.Context, killAfter time.Duration) (status int, err error) {
	var end ending
	var terminated bool            // the command got SIGTERM before it had ended
	var outputClosed chan struct{} // not nil if the wait may also end with the output
	var exited chan struct{}       // not nil once the command itself has ended
	limit := time.NewTimer(killAfter)
	limit.Stop()
	defer limit.Stop()
	ended, cancelled := t.status, ctx.Done() // nil after they have fired
	for waiting := true; waiting; {
		select {
		case end = <-ended:
			ended, exited = nil, t.exited
			if cancelled != nil {
				outputClosed = t.outputClosed
				limit.Reset(killAfter)
			}
		case <-cancelled:
			_ = t.supervisor.send(order{Terminate: true}) // it may have ended already
			terminated, outputClosed, cancelled = ended != nil, nil, nil
			limit.Reset(killAfter)
		case <-outputClosed:
			waiting = false
		case <-exited:
			waiting = false
		case <-limit.C:
			waiting = false
		}
	}
	reusable := end.alone
	if !reusable {
		_ = t.supervisor.conn.CloseWrite() // makes it kill the rest; it may have ended already
	}
	t.awaitExit(killAfter)
	if ended != nil {
		end = <-ended
	}
	if reusable {
		supervisors.put(t.supervisor)
	} else {
		t.supervisor.close()
	}
	if end.failed != nil && end.group > 1 {
		// The supervisor was killed, and the shell with it. The rest of the command's
		// process group can still be killed.
		_ = syscall.Kill(-end.group, syscall.SIGKILL)
	}
	t.copying.Wait()
	return end.result(ctx, terminated)
}

// awaitExit waits for the end of the tree's processes.
func (t *tree) awaitExit(killAfter time.Duration) {
	<-t.exited
	// The tree can't write any more, so the rest of its output can be read. The
	// deadline is for a process outside the tree that still holds the pipe open.
	for _, f := range t.outputs {
		_ = f.SetReadDeadline(time.Now().Add(killAfter)) // fails if the file is closed, which is fine
	}
}

// result returns the exit status and the error that execute returns. terminated is true
// if the command got SIGTERM before it had ended.
func (e ending) result(ctx context.Context, terminated bool) (status int, err error) {
	switch w := e.wait; {
	case e.failed != nil && ctx.Err() == nil:
		return -1, e.failed
	case e.failed != nil || terminated:
		return w.ExitStatus(), ctx.Err()
	case w.Signaled():
		status, err = -1, fmt.Errorf("signal: %v", w.Signal())
	case w.ExitStatus() != 0:
		status, err = w.ExitStatus(), fmt.Errorf("exit status %d", w.ExitStatus())
	}
	if err != nil && (e.signalled || asksToStop(e.wait)) {
		err = stopError{err}
	}
	return status, err
}
