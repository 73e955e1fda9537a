//go:build unix

package functions

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// shellProgram runs each command. Tests replace it.
var shellProgram = "/bin/sh"

func shell(ctx context.Context, command string) *exec.Cmd {
	return exec.CommandContext(ctx, shellProgram, "-c", command)
}

// group is the process group of one command, which is its leader.
type group struct {
	cmd *exec.Cmd
	// terminated is when the group received SIGTERM; zero if it has not. It is written
	// before cmd.Wait returns and read afterwards.
	terminated time.Time
	// inherited is the write end of a pipe that all processes of the group hold open;
	// alive is the read end. A read from alive ends when the last of them has ended. A
	// query to the kernel would not work: it also counts zombies, and a container may
	// have no process that reaps them.
	inherited, alive *os.File
}

// newGroup makes the command start in its own process group, so that a signal reaches
// all processes that it starts. A Ctrl-C at the worker's terminal does not reach them,
// so the worker can finish its tasks. The caller must call end.
func newGroup(cmd *exec.Cmd) (*group, error) {
	alive, inherited, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	g := &group{cmd: cmd, inherited: inherited, alive: alive}
	cmd.ExtraFiles = []*os.File{inherited}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	dieWithParent(cmd.SysProcAttr)
	cmd.Cancel = func() error {
		if err := g.signal(syscall.SIGTERM); err != nil {
			return os.ErrProcessDone
		}
		g.terminated = time.Now()
		return nil
	}
	return g, nil
}

// end kills the rest of the group after the command has ended or failed to start. If
// the group has received SIGTERM, it first gets killAfter to end by itself.
func (g *group) end(killAfter time.Duration) {
	_ = g.inherited.Close()
	if !g.terminated.IsZero() && g.alive.SetReadDeadline(g.terminated.Add(killAfter)) == nil {
		_, _ = io.Copy(io.Discard, g.alive) // until the deadline, or until the last process has ended
	}
	// The kernel does not reuse the group's id while a process of the group lives. If
	// none lives, there is nothing to signal.
	_ = g.signal(syscall.SIGKILL)
	_ = g.alive.Close()
}

func (g *group) signal(s syscall.Signal) error {
	if g.cmd.Process == nil || g.cmd.Process.Pid <= 1 {
		return errors.New("no process") // never signal group 0 or -1: that is this process's group, or all processes
	}
	return syscall.Kill(-g.cmd.Process.Pid, s)
}
