package repartotest_test

import (
	"context"
	"path/filepath"
	"testing"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/repartotest"
	"reparto/worker"
)

func TestStart_VariablesOfProduction_AreIgnored(t *testing.T) {
	t.Setenv("REPARTO_BALANCER", testkit.FreePort(t))
	for _, name := range []string{"TOKEN_FILE", "TLS_CA", "AUTH", "CONFIG", "STORE"} {
		t.Setenv("REPARTO_"+name, filepath.Join(t.TempDir(), "missing"))
	}
	b := repartotest.Start(t)
	echo := func(_ context.Context, task worker.Task) ([]byte, error) { return task.Payload, nil }
	b.Work(worker.Handlers{"echo": echo}, worker.Options{})
	if _, err := b.Client().Submit(t.Context(), client.Task{Function: "echo"}); err != nil {
		t.Error(err)
	}
}
