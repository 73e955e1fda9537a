package main

import (
	"os/exec"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

func TestDemo_SamplesThatFailOnPurpose_LogNothing(t *testing.T) {
	testkit.Long(t)
	binaries := testkit.Binaries{Programs: []string{"demo"}}
	t.Cleanup(binaries.Remove)
	const free = "127.0.0.1:0"
	demo := testkit.Start(t, exec.CommandContext(t.Context(), binaries.Path(t, "demo"), "--once",
		"--grpc", free, "--http", free, "--legacy-clients", free, "--legacy-workers", free))
	if demo.Exit() != 0 || strings.Contains(demo.Output(), "level=") {
		t.Error("the demo has failed, or has logged a line")
	}
}
