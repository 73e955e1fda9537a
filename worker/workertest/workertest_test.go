package workertest

import (
	"strings"
	"testing"

	"reparto/worker"
)

func TestContext_HandlerSendsOutput_RecordsIt(t *testing.T) {
	ctx, out := Context(t.Context())
	if err := worker.Emit(ctx, []byte("data")); err != nil {
		t.Fatal(err)
	}
	worker.Log(ctx, "one\ntwo")
	worker.Logger(ctx).Info("three")
	worker.ReportProgress(ctx, 140, "nearly")
	percent, message := out.Progress()
	if lines := out.Lines(); string(out.Data()) != "data" || len(lines) != 3 || !strings.Contains(lines[2], "three") || percent != 100 || message != "nearly" {
		t.Errorf("got %q, %q, %v, %q", out.Data(), lines, percent, message)
	}
}
