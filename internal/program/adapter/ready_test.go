package adapter

import (
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/test/testkit"
)

func TestReadyFile_WhileServing_HasTheTextPorts(t *testing.T) {
	file := filepath.Join(t.TempDir(), "ready.json")
	start(t, "--balancer", startBalancer(t, false), "--legacy-clients=", "--ready-file", file)
	var got map[string]any
	testkit.Eventually(t, "the ready file", func() bool {
		text, err := os.ReadFile(file)
		return err == nil && json.Unmarshal(text, &got) == nil
	})
	address, _ := got["legacy_workers"].(string)
	conn, err := net.Dial("tcp", address)
	if err != nil || len(got) != 2 {
		t.Fatalf("got %v (%v), want the pid and the workers' port", got, err)
	}
	_ = conn.Close()
}

func TestReadyFile_NotWritable_EndsTheAdapter(t *testing.T) {
	_, stderr, stop := start(t, "--balancer", startBalancer(t, false), "--ready-file", t.TempDir())
	testkit.Eventually(t, "the error", func() bool { return strings.Contains(stderr.String(), "--ready-file") })
	if code := stop(); code != cli.Usage {
		t.Errorf("exit %d, want %d", code, cli.Usage)
	}
}
