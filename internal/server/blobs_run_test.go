package server

import (
	"context"
	"io"
	"strings"
	"testing"

	"reparto/client"
	"reparto/worker"
)

// TestBlobs_RunWithResultAboveTheLimit_GetsIt: the response to RunTask has no room for
// such a result, which must not look like an empty one.
func TestBlobs_RunWithResultAboveTheLimit_GetsIt(t *testing.T) {
	b := startBlobs(t, Options{})
	const size = 5 << 20
	b.work(t, nil, worker.Options{Streams: map[string]worker.StreamHandler{"large": func(_ context.Context, _ worker.Task, _ io.Reader, out io.Writer) error {
		_, err := io.WriteString(out, strings.Repeat("x", size))
		return err
	}}})
	out, err := b.client.Run(t.Context(), client.DurableTask{Function: "large", ID: "one"})
	if err != nil || len(out.Result) != size {
		t.Errorf("Run returns %d bytes, %v", len(out.Result), err)
	}
}
