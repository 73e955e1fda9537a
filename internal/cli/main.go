package cli

import (
	"context"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"reparto/internal/host/heap"
)

// sameSignal is how long after the first signal further ones count as the same request. One
// Ctrl-C arrives twice under a launcher such as npm: from the terminal, and from the launcher.
const sameSignal = 500 * time.Millisecond

// Main calls run with the process's arguments and files, and returns the exit code.
// SIGINT and SIGTERM end the context; a further signal, half a second or more later, ends
// the process at once, with the code Interrupted. Writing to a closed pipe returns an error
// (see IsClosedOutput) and does not end the process by SIGPIPE. Only main may call Main,
// and only once.
func Main(run func(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int) int {
	heap.TuneGC()
	// Use Notify instead of Ignore: the commands that a worker runs would inherit an
	// ignored signal. The channel needs no reader, because signals are dropped when it
	// is full.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() { // until the process ends
		awaitSignals(signals, cancel)
		os.Exit(Interrupted)
	}()
	return run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
}

// awaitSignals calls stop at the first signal, and returns at the second request to stop.
func awaitSignals(signals <-chan os.Signal, stop func()) {
	<-signals
	first := time.Now()
	stop()
	for range signals {
		if time.Since(first) >= sameSignal {
			return
		}
	}
}
