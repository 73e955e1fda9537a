//go:build !unix

package functions

import (
	"context"
	"os/exec"
	"time"
)

func shell(ctx context.Context, command string) *exec.Cmd {
	return exec.CommandContext(ctx, "cmd", "/C", command)
}

// group does nothing, because this system has no process groups. When ctx ends, the
// shell is killed.
type group struct{}

func newGroup(*exec.Cmd) (*group, error) { return &group{}, nil }

func (*group) end(time.Duration) {}
