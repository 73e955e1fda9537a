package cli

import (
	"context"
	"log/slog"

	"reparto/internal/cli/tracing"
)

// Traces returns a provider that sends a command's traces to a collector. It returns
// nil if OpenTelemetry's variables ask for none. command is the command's name, such as
// "balancer". Close the provider after all spans have ended; that takes at most 5 s.
// Errors have the exit code Usage.
func Traces(ctx context.Context, command string, log *slog.Logger) (*tracing.Provider, error) {
	p, err := tracing.Open(ctx, tracing.Options{Service: "reparto-" + command, Version: ShortVersion(), Log: log})
	if err != nil {
		return nil, Exit(Usage, err)
	}
	return p, nil
}
