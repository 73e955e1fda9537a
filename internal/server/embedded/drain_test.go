//go:build unix

package embedded_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"reparto"
	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func TestWork_OperatorDrainsTheWorker_Warns(t *testing.T) {
	b := start(t, reparto.Options{Store: "memory:"})
	_, err := b.Client().Enqueue(t.Context(), client.DurableTask{Function: "drain"})
	check(t, err)
	drain := func(ctx context.Context, _ worker.Task) ([]byte, error) {
		_, err := pb.NewAdminServiceClient(b.Conn()).DrainWorker(ctx, &pb.DrainWorkerRequest{WorkerId: "w"})
		return nil, err
	}
	var log testkit.Output
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	check(t, b.Work(ctx, worker.Handlers{"drain": drain}, worker.Options{ID: "w", Log: log.Logger(slog.LevelWarn)}))
	if !strings.Contains(log.String(), "an operator has drained the worker") {
		t.Errorf("the log has no warning: %s", &log)
	}
}
