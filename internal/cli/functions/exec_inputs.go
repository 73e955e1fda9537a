package functions

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"reparto/worker"
)

// inputsVariable names the directory with the inputs of a command's task.
const inputsVariable = "REPARTO_TASK_INPUTS"

// writeInputs returns a new directory with a file for each input, which the caller must remove. A
// file is named POSITION-STATE-ID, so that a shell's * has the order of the dependencies. It holds
// the result, or else the failure's reason and message.
func writeInputs(ctx context.Context, inputs []worker.Input) (dir string, err error) {
	dir, err = os.MkdirTemp("", "reparto-inputs-")
	for i := 0; i < len(inputs) && err == nil; i++ {
		err = writeInput(ctx, dir, i+1, inputs[i])
	}
	if err == nil {
		return dir, nil
	}
	_ = os.RemoveAll(dir) // the first error matters more
	if _, local := errors.AsType[*fs.PathError](err); local {
		err = worker.Retry(fmt.Errorf("the command's inputs can't be kept: %w", err), 0) // perhaps another worker has more space
	}
	return "", err
}

func writeInput(ctx context.Context, dir string, position int, in worker.Input) error {
	state, content := "succeeded", in.Open(ctx)
	defer func() { _ = content.Close() }() // it was only read
	var from io.Reader = content
	if f := in.Failure; f != nil {
		state, from = strings.ToLower(f.State), strings.NewReader(f.Reason+": "+f.Message+"\n")
	}
	name := fmt.Sprintf("%05d-%s-%s", position, state, in.ID)
	if runtime.GOOS == "windows" {
		name = strings.ReplaceAll(name, ":", "_")
	}
	if filepath.Base(name) != name {
		return fmt.Errorf("the balancer sent an input with the invalid ID %s", quote(in.ID))
	}
	file, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, from)
	return errors.Join(err, file.Close())
}
