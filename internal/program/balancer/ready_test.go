package balancer

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/test/testkit"
)

func runWithReadyFile(ctx context.Context, file string, log io.Writer) int {
	return run(ctx, []string{
		"--grpc=127.0.0.1:0", "--http=127.0.0.1:0", "--legacy-clients=127.0.0.1:0", "--legacy-workers=", "--store=memory:", "--ready-file", file,
	}, strings.NewReader(""), log, log)
}

func TestReadyFile_WhileServing_HasTheOpenPorts(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "ready.json")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	code := make(chan int, 1)
	go func() { code <- runWithReadyFile(ctx, file, io.Discard) }()
	var text []byte
	testkit.Eventually(t, "the ready file", func() bool {
		text, _ = os.ReadFile(file)
		return text != nil
	})
	var got map[string]any
	if err := json.Unmarshal(text, &got); err != nil || len(got) != 4 || got["pid"] != float64(os.Getpid()) {
		t.Fatalf("got %s (%v), want the pid and three ports", text, err)
	}
	for _, port := range []string{"grpc", "http", "legacy_clients"} {
		address, _ := got[port].(string)
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatalf("%s: %v", port, err)
		}
		_ = conn.Close()
	}
	stop()
	testkit.Receive(t, "the exit", code)
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("files after the exit: %v, %v", left, err)
	}
}

func TestReadyFile_NotWritable_EndsTheBalancer(t *testing.T) {
	dir := t.TempDir()
	for file, want := range map[string]string{dir: "not a regular file", filepath.Join(dir, "missing", "ready"): "--ready-file"} {
		var log testkit.Output
		if code := runWithReadyFile(t.Context(), file, &log); code != cli.Usage || !strings.Contains(log.String(), want) {
			t.Errorf("%s: exit %d, want %q in\n%s", file, code, want, &log)
		}
	}
}
