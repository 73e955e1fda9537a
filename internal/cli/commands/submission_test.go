package commands

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func TestSubmit_LostConnection_Ends(t *testing.T) {
	t.Parallel()
	b := startBalancer(t, nil)
	in, feed := io.Pipe()
	out := &signalling{first: make(chan struct{})}
	var errs bytes.Buffer
	code := make(chan int, 1)
	go func() {
		code <- Run(t.Context(), []string{"submit", "-b", b.address, "--connect-timeout", "2s", "echo", "-"}, in, out, &errs)
	}()
	fmt.Fprintln(feed, "one")
	<-out.first // output must be flushed while no outcome is ready
	b.stop()
	go func() {
		for {
			if _, err := fmt.Fprintln(feed, "more"); err != nil {
				return
			}
		}
	}()
	select {
	case c := <-code:
		if c != cli.NoConnection || !strings.Contains(errs.String(), "client submit: the connection to the balancer is lost") {
			t.Errorf("exit code %d, stderr %q", c, &errs)
		}
	case <-time.After(maxWait):
		t.Error("it goes on without a balancer")
	}
	in.Close()
}

// signalling is a writer that closes first at the first write.
type signalling struct {
	once  sync.Once
	first chan struct{}
	err   error
}

func (s *signalling) Write(p []byte) (int, error) {
	s.once.Do(func() { close(s.first) })
	if s.err != nil {
		return 0, s.err
	}
	return len(p), nil
}

func TestSubmit_Interrupt_CancelsTasksInFlight(t *testing.T) {
	started, cancelled := make(chan struct{}), make(chan struct{})
	b := startBalancer(t, worker.Handlers{"hang": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		close(started)
		<-ctx.Done()
		close(cancelled)
		return nil, ctx.Err()
	}})
	ctx, interrupt := context.WithCancel(t.Context())
	go func() { <-started; interrupt() }()
	var out, errs bytes.Buffer
	if code := Run(ctx, []string{"submit", "-b", b.address, "hang", "x"}, strings.NewReader(""), &out, &errs); code != cli.Interrupted {
		t.Errorf("exit code %d, stderr %q", code, &errs)
	}
	select {
	case <-cancelled:
	case <-time.After(maxWait):
		t.Error("it runs on")
	}
}

func TestSubmit_Interrupt_DoesNotWaitForInput(t *testing.T) {
	b := startBalancer(t, nil)
	for _, address := range []string{b.address, testkit.FreePort(t)} {
		in, feed := io.Pipe()
		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(50*time.Millisecond, interrupt)
		if code := Run(ctx, []string{"submit", "-b", address, "echo", "-"}, in, io.Discard, io.Discard); code != cli.Interrupted {
			t.Errorf("exit code %d", code)
		}
		feed.Close()
	}
}

func TestSubmit_ClosedOutput_EndsWithoutError(t *testing.T) {
	b := startBalancer(t, nil)
	for _, flags := range [][]string{{}, {"--output", "json"}, {"--log", "classic"}} {
		out := &signalling{first: make(chan struct{}), err: syscall.EPIPE}
		var errs bytes.Buffer
		in, feed := io.Pipe()
		var wg sync.WaitGroup
		wg.Go(func() { // endless input
			for {
				if _, err := fmt.Fprintln(feed, "line"); err != nil {
					return
				}
			}
		})
		code := Run(t.Context(), append(append([]string{"submit", "-b", b.address}, flags...), "echo", "-"), in, out, &errs)
		if code != cli.OK || errs.Len() > 0 {
			t.Errorf("%q: exit code %d, stderr %q", flags, code, &errs)
		}
		in.Close()
		wg.Wait()
	}
}

func TestSubmit_OutputFails_ReportsIt(t *testing.T) {
	b := startBalancer(t, nil)
	var errs bytes.Buffer
	code := Run(t.Context(), []string{"submit", "-b", b.address, "echo", "x"}, strings.NewReader(""), &signalling{first: make(chan struct{}), err: syscall.ENOSPC}, &errs)
	if code != cli.Failed || !strings.Contains(errs.String(), "no space left") {
		t.Errorf("exit code %d, stderr %q", code, &errs)
	}
}

func TestSubmit_InputFails_ReportsIt(t *testing.T) {
	b := startBalancer(t, nil)
	var out, errs bytes.Buffer
	in := io.MultiReader(strings.NewReader("one\n"), failing{})
	code := Run(t.Context(), []string{"submit", "-b", b.address, "echo", "-"}, in, &out, &errs)
	if code != cli.Failed || out.String() != "one\n" || !strings.Contains(errs.String(), "standard input: the tape broke") {
		t.Errorf("exit code %d, stdout %q, stderr %q", code, &out, &errs)
	}
}

type failing struct{}

func (failing) Read([]byte) (int, error) { return 0, errors.New("the tape broke") }

func TestTaskCommands_ClosedOutput_EndWithoutError(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `a-1\na-2\n`, "enqueue", "--id", "a", "sum", "1", "2")
	for _, command := range []string{"wait a-1 a-2", "wait --unordered a-1 a-2", "get a-1 a-2", "cancel a-1 a-2", "explain a-1 a-2", "list"} {
		args := append(strings.Fields(command), "-b", b.address)
		var errs bytes.Buffer
		code := Run(t.Context(), args, strings.NewReader(""), &signalling{first: make(chan struct{}), err: syscall.EPIPE}, &errs)
		if code != cli.OK || errs.Len() > 0 {
			t.Errorf("%s: exit code %d, stderr %q", command, code, &errs)
		}
	}
}
