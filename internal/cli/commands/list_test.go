package commands

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"reparto/internal/cli"
)

func TestList_MoreTasksThanTheLimit_SaysHowToListAll(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `.*`, "enqueue", "--delay", "1h", "sum", "1", "2", "3")
	for _, c := range []struct {
		limit string
		lines int
		note  string
	}{
		{"2", 2, "there are more tasks: the list stops at 2; --limit 0 lists all\n"},
		{"3", 3, ""},
		{"0", 3, ""},
	} {
		_, out, note := b.asked(t, "", "list", "--limit", c.limit)
		if strings.Count(out, "\n") != c.lines+1 || note != c.note {
			t.Errorf("--limit %s: stdout %q, stderr %q; want %q", c.limit, out, note, c.note)
		}
		if _, out, note = b.asked(t, "", "list", "--limit", c.limit, "--output", "json"); strings.Count(out, "\n") != c.lines || note != c.note {
			t.Errorf("--limit %s as json: stdout %q, stderr %q; want %q", c.limit, out, note, c.note)
		}
	}
}

// A delayed task that was cancelled and retried no longer waits for its time.
func TestGet_DelayedTaskAfterRetry_HasNoStartTime(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `later\n`, "enqueue", "--id", "later", "--delay", "1h", "smu", "1")
	b.want(t, cli.OK, `.*may run +\S+Z \(in (1h|59m\S+)\)\n.*`, "get", "later")
	b.want(t, cli.OK, `later CANCELLED\n`, "cancel", "later")
	b.want(t, cli.OK, `later QUEUED\n`, "retry", "later")
	if _, out, _ := b.asked(t, "", "get", "later"); strings.Contains(out, "may run") {
		t.Errorf("a queued task waits for its time:\n%s", out)
	}
	if _, out, _ := b.asked(t, "", "get", "--output", "json", "later"); strings.Contains(out, "run_at") {
		t.Errorf("a queued task has a run_at: %s", out)
	}
}

func TestWatch_Terminal_ReplacesTheListUntilInterrupted(t *testing.T) {
	b := startBalancer(t, nil)
	_, terminal, screen := openTerminal(t, 80, 5)
	b.want(t, cli.OK, `.*`, "enqueue", "--delay", "1h", "sum", "1", "2", "3", "4", "5")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan int, 1)
	go func() {
		ended <- Run(ctx, []string{"list", "--watch", "--interval", "100ms", "--balancer", b.address}, strings.NewReader(""), terminal, io.Discard)
	}()
	for limit := time.Now().Add(maxWait); strings.Count(screen(), "\x1b[HID ") < 3; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(limit) {
			t.Fatalf("there are no three lists: %q", screen())
		}
	}
	stop()
	if code := <-ended; code != cli.Interrupted {
		t.Errorf("exit code %d", code)
	}
	view := strings.Split(screen(), "\x1b[H")[2]
	if lines := strings.Count(view, "\n"); lines != 4 || !strings.Contains(view, "… and 3 more lines") {
		t.Errorf("%d lines in a terminal of 5: %q", lines, view)
	}
	b.want(t, cli.Usage, `.*--interval is 1ms; give at least 100ms.*`, "list", "--watch", "--interval", "1ms")
}

// silentInput is a terminal on which nothing is typed. Its first Read calls reading.
type silentInput struct {
	reading func()
	end     <-chan struct{}
}

func (s *silentInput) Read([]byte) (int, error) {
	s.reading()
	<-s.end
	return 0, io.EOF
}

func TestEnqueue_InterruptedWhileItReads_Ends(t *testing.T) {
	b := startBalancer(t, nil)
	ctx, stop := context.WithCancel(t.Context())
	end := make(chan struct{})
	defer close(end)
	if code := Run(ctx, []string{"enqueue", "-b", b.address, "sum", "-"}, &silentInput{stop, end}, io.Discard, io.Discard); code != cli.Interrupted {
		t.Errorf("exit code %d", code)
	}
}
