package balancer

import (
	"bytes"
	"context"
	"strings"
	"sync"
	"testing"

	"reparto/internal/border/textport/classiclog/classictest"
	"reparto/internal/cli"
)

// output is a program's output, which the test may read while the program runs.
type output struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.String()
}

func TestBalancer_LogClassic_PrintsWhatTheOldBalancerDid(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	var stdout, stderr output
	code := make(chan int, 1)
	go func() {
		code <- run(ctx, []string{
			"--grpc", "127.0.0.1:0", "--http", "", "--store", "memory:", "--log", "classic",
			"--legacy-clients", "127.0.0.1:0", "--legacy-workers", "127.0.0.1:0", "--legacy-ack-gap", "0",
		}, strings.NewReader(""), &stdout, &stderr)
	}()
	stop := sync.OnceFunc(func() {
		cancel()
		if c := <-code; c != cli.OK {
			t.Errorf("exit code %d", c)
		}
	})
	defer stop()
	classictest.LoadBalancer(t, stdout.String, stop)
	if got := stderr.String(); got != "" {
		t.Errorf("standard error has %s", got)
	}
}
