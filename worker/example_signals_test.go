package worker_test

import (
	"context"
	"log"
	"os/signal"
	"syscall"
	"time"

	"reparto/worker"
)

// The first SIGINT or SIGTERM drains the worker, and a second one ends the program. Under a launcher, one Ctrl-C may
// arrive twice, so the program catches signals for another half second.
func ExampleServe_signals() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	context.AfterFunc(ctx, func() { time.AfterFunc(500*time.Millisecond, stop) })

	handlers := worker.Handlers{"echo": func(_ context.Context, t worker.Task) ([]byte, error) { return t.Payload, nil }}
	if err := worker.Serve(ctx, "", handlers, worker.Options{DrainTimeout: 20 * time.Second}); err != nil {
		log.Fatal(err)
	}
}
