package commands

import (
	"context"
	"errors"
	"testing"

	"reparto/internal/cli"
	"reparto/worker"
)

func TestDeleteAll_ErrorType_SelectsOnlyThatType(t *testing.T) {
	b := startBalancer(t, worker.Handlers{"pick": func(_ context.Context, task worker.Task) ([]byte, error) {
		return nil, worker.WithErrorType(errors.New("no"), string(task.Payload))
	}})
	b.want(t, cli.Failed, `.*`, "enqueue", "--wait", "pick", "Outage", "Outage", "Junk", "")
	b.want(t, cli.OK, `1 task deleted\n`, "delete", "--all", "--error-type", "Junk")
	b.want(t, cli.OK, `1 task deleted\n`, "delete", "--all", "--error-type", "-")
	b.want(t, cli.OK, `(\{[^\n]*"error_type":"Outage"[^\n]*\n){2}`, "list", "--output", "json")
}
