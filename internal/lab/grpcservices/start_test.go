package grpcservices

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"reparto/internal/engine/dispatch"
	"reparto/internal/server"
	"reparto/internal/store/memory"
)

func startWaiting(t *testing.T, wait time.Duration) *balancer {
	return start(t, server.Options{Dispatch: dispatch.Options{Store: memory.New(), WorkerWait: wait}})
}

func TestCall_RightAfterTheStart_WaitsForTheWorker(t *testing.T) {
	b := startWaiting(t, time.Hour)
	early := b.begin(b.with("reparto-fail-fast", "1"), do, "x")
	b.wantError(b.call(b.ctx, "/reparto.v1.TaskService/Newer", "").err, codes.Unimplemented, "UNKNOWN_METHOD")
	b.serve(echo)
	b.want(<-early, "x")
}

func TestCall_NoWorkerComesAfterTheStart_IsRefused(t *testing.T) {
	b := startWaiting(t, 100*time.Millisecond)
	b.wantError(b.call(b.ctx, do, "").err, codes.Unimplemented, "UNKNOWN_METHOD")
}
