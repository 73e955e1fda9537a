//go:build !linux

package functions

import (
	"context"
	"io"
)

// Supervise does nothing, because only Linux has the required features.
func Supervise() {}

func (o ExecOptions) execute(ctx context.Context, command string, env []string, payload io.Reader, stdout, stderr io.Writer) (status int, err error) {
	return o.executeGroup(ctx, command, env, payload, stdout, stderr)
}
