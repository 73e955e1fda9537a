package commands

import (
	"bytes"
	"context"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/cli"
)

// Without a terminal, top prints plain tables; this test uses a real balancer.
func TestTop_NoTerminal_Prints(t *testing.T) {
	b := startBalancer(t, nil)
	awaitWorker(t, b)
	var out bytes.Buffer
	if code := Run(context.Background(), []string{"top", "--once", "--balancer", b.address}, strings.NewReader(""), &out, &out); code != cli.OK {
		t.Fatalf("exit %d: %s", code, out.String())
	}
	for _, want := range []string{"serving", "FUNCTION", "sum", "DISPATCH", "WORKER", "w1"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in\n%s", want, out.String())
		}
	}
	out.Reset()
	if code := Run(context.Background(), []string{"top", "--output", "json", "--balancer", b.address}, strings.NewReader(""), &out, &out); code != cli.OK || !strings.Contains(out.String(), `"worker_id":"w1"`) {
		t.Errorf("exit %d: %s", code, out.String())
	}
	if code := Run(context.Background(), []string{"top", "--interval", "99ms"}, strings.NewReader(""), io.Discard, io.Discard); code != cli.Usage {
		t.Errorf("exit %d for an interval of 99ms", code)
	}
}

func awaitWorker(t *testing.T, b *balancer) {
	t.Helper()
	for limit := time.Now().Add(maxWait); ; time.Sleep(5 * time.Millisecond) {
		resp, err := b.admin.ListWorkers(t.Context(), &pb.ListWorkersRequest{})
		if err == nil && len(resp.GetWorkers()) > 0 {
			return
		}
		if time.Now().After(limit) {
			t.Fatalf("no worker came: %v", err)
		}
	}
}

// In a terminal, top uses the whole screen; q restores it. NO_COLOR removes colours.
func TestTop_Terminal_TakesAndRestoresTheScreen(t *testing.T) {
	for name, coloured := range map[string]bool{"NO_COLOR": false, "NO_SUCH_VARIABLE": true} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("TERM", "xterm-256color")
			t.Setenv(name, "1")
			b := startBalancer(t, nil)
			awaitWorker(t, b)
			keyboard, terminal, screen := openTerminal(t, 80, 24)
			code := make(chan int, 1)
			go func() {
				code <- Run(context.Background(), []string{"top", "--interval", "100ms", "--balancer", b.address}, terminal, terminal, io.Discard)
			}()
			await := func(wanted ...string) {
				t.Helper()
				for limit := time.Now().Add(maxWait); slices.ContainsFunc(wanted, func(w string) bool { return !strings.Contains(screen(), w) }); time.Sleep(5 * time.Millisecond) {
					if time.Now().After(limit) {
						t.Fatalf("%q are not all on the screen\n%q", wanted, screen())
					}
				}
			}
			await("sleep", "w1")
			b.stop()
			await("does not answer") // in red
			if _, err := keyboard.WriteString("q"); err != nil {
				t.Fatal(err)
			}
			select {
			case got := <-code:
				if got != cli.OK {
					t.Errorf("exit %d", got)
				}
			case <-time.After(maxWait):
				t.Fatal("q does not end it")
			}
			await("\x1b[?1049h", "\x1b[?1049l")
			if got := regexp.MustCompile(`\x1b\[([\d;]*;)?3[0-8]([;\d]*)m`).MatchString(screen()); got != coloured {
				t.Errorf("colours: %v, want %v: %q", got, coloured, screen())
			}
		})
	}
}
