//go:build unix

package embedded_test

import (
	"context"
	"testing"

	"reparto"
	"reparto/client"
	"reparto/worker"
)

func TestStream_EmbeddedBalancer_DeliversAPieceWhileTheHandlerRuns(t *testing.T) {
	t.Parallel()
	b, seen := start(t, reparto.Options{Store: "memory:"}), make(chan struct{})
	work(t, b, worker.Handlers{"f": func(ctx context.Context, task worker.Task) ([]byte, error) {
		err := worker.Emit(ctx, task.Payload)
		<-seen
		return []byte("done"), err
	}})
	answer := b.Client().Stream(t.Context(), client.Task{Function: "f", Payload: []byte("a")})
	var pieces []byte
	for piece, err := range answer.Pieces() {
		check(t, err)
		pieces = append(pieces, piece...)
		close(seen)
	}
	if out, err := answer.Result(); string(pieces) != "a" || string(out.Result) != "done" {
		t.Errorf("pieces %q, result %q, error %v", pieces, out.Result, err)
	}
}
