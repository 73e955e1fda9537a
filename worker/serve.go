package worker

import (
	"context"
	"fmt"
	"log/slog"

	"reparto/internal/wire/dial"
	"reparto/internal/wire/optional"
)

// Serve is Run with a connection of its own, to an address such as "localhost:9090" or "https://tasks.example.com".
// An empty address stands for REPARTO_BALANCER and the variables for tokens and TLS, as in client.Connect.
//
// Without an Options.Log, Serve logs to slog.Default(), with the text of errors.
func Serve(ctx context.Context, address string, h Handlers, options ...Options) error {
	o := optional.Merge(options)
	e, err := dial.Find(address)
	if err != nil {
		return fmt.Errorf("worker: %w", err)
	}
	conn, err := dial.NewClient(e.Target, append(DialOptions(e.Credentials), dial.Own(e.Token)...)...)
	if err != nil {
		return fmt.Errorf("worker: connect to %q: %w", e.Target, err)
	}
	defer conn.Close()
	if o.Log == nil {
		o.Log, o.LogErrorText = slog.Default(), true
	}
	return Run(ctx, conn, h, o)
}
