//go:build unix

package balancer

import (
	"bufio"
	"context"
	"io"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/creack/pty"
)

// startInTerminal returns what a balancer shows in a terminal, up to the line that has last.
func startInTerminal(t *testing.T, last string, args ...string) string {
	t.Helper()
	screen, terminal, err := pty.Open()
	if err != nil {
		t.Skipf("SKIPPED: there are no pseudo-terminals here: %v", err)
	}
	defer func() { _ = screen.Close() }()
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		run(ctx, onFreePorts(args...), strings.NewReader(""), terminal, terminal)
		_ = terminal.Close()
	})
	var shown strings.Builder
	for lines := bufio.NewScanner(screen); !strings.Contains(shown.String(), last) && lines.Scan(); {
		shown.WriteString(lines.Text() + "\n")
	}
	stop()
	_, _ = io.Copy(io.Discard, screen) // ends with an error once the terminal is closed
	running.Wait()
	return shown.String()
}

func TestBalancer_InATerminal_ShowsAddressesFirst(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "off") // the limit must not affect other tests in this process
	shown := startInTerminal(t, "limits derived", "--memory=1536MiB", "--legacy-workers=")
	want := regexp.MustCompile(`^The balancer listens on:
  gRPC          127.0.0.1:\d+
  HTTP          127.0.0.1:\d+
  text clients  127.0.0.1:\d+
The console is at http://127.0.0.1:\d+/console/

.*msg="balancer started" .*
.*msg="limits derived from the memory" memory="1.5 GiB" source=flag .* max-resident="32 MiB" .*
$`)
	if !want.MatchString(shown) {
		t.Errorf("the terminal shows:\n%s", shown)
	}
}

func TestBalancer_OtherLogInATerminal_ShowsNoTable(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "off")
	shown := startInTerminal(t, "limits derived", "--log=json", "--memory=268435456")
	if !strings.HasPrefix(shown, "{") || !strings.Contains(shown, `"memory":268435456,`) {
		t.Errorf("with JSON, the terminal shows:\n%s", shown)
	}
	shown = startInTerminal(t, "\n", "--log=classic")
	if strings.Contains(shown, "The balancer listens") {
		t.Errorf("with the classic log, the terminal shows:\n%s", shown)
	}
}
