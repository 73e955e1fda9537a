package functions

import (
	"context"
	"os/exec"
	"syscall"
	"time"
)

// shellProgram runs each command. Tests replace it.
var shellProgram = "cmd"

// shell sets the command line itself, because os/exec would write a quote as \", which cmd.exe does
// not know. With /S, that removes the outer quotes and keeps all others.
func shell(ctx context.Context, command string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, shellProgram)
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd /S /C "` + command + `"`}
	return cmd
}

// group does nothing, because this system has no process groups. When ctx ends, the
// shell is killed.
type group struct{}

func newGroup(*exec.Cmd) (*group, error) { return &group{}, nil }

func (*group) end(time.Duration) {}
