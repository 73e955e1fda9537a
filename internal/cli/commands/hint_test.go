package commands

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/cli"
	"reparto/worker"
)

func TestHintNoWorker_OfferedFunction_IsSilent(t *testing.T) {
	started := make(chan struct{}, 1)
	b := startBalancer(t, worker.Handlers{"begin": func(context.Context, worker.Task) ([]byte, error) {
		started <- struct{}{}
		return nil, nil
	}})
	submit(t, b, "", "begin", "x") // the worker is registered afterwards
	<-started
	conn, err := grpc.NewClient(b.address, worker.DialOptions(nil)...)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c := client.New(conn)
	defer c.Close()
	for function, want := range map[string]string{"sum": "", "smu": "no worker offers the function smu yet"} {
		var stderr bytes.Buffer
		(&hints{c, admin.New(c), &stderr, "client"}).noWorker(t.Context(), 0, function)
		if got := stderr.String(); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q, want %q", function, got, want)
		}
	}
}

func TestWaitingCommands_NoWorkerForFunction_PrintHintAndWhatGoesOn(t *testing.T) {
	t.Parallel()
	b := startBalancer(t, nil)
	b.want(t, cli.OK, "one\n", "enqueue", "--id", "one", "smu", "1,2")
	const hint = "no worker offers the function smu yet, so its tasks wait: start a worker for it; 'client functions' lists those on offer\n"
	for line, want := range map[string]string{
		"submit smu 1,2":                    hint,
		"wait one":                          hint + "interrupted; 1 task goes on: client wait one\n",
		"wait --unordered one":              hint + "interrupted; 1 task goes on: client wait one\n",
		"enqueue --wait --id two smu 1,2 3": hint + "interrupted; 2 tasks go on: client wait two-1 two-2\n",
	} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			var stdout bytes.Buffer
			stderr := &stopAfter{line: hint, stop: stop}
			args := strings.Fields(line)
			code := Run(ctx, append([]string{args[0], "--balancer", b.address}, args[1:]...), strings.NewReader(""), &stdout, stderr)
			if code != cli.Interrupted || stdout.Len() > 0 || stderr.String() != want {
				t.Errorf("exit code %d, stdout %q, stderr %q; want %q", code, &stdout, stderr, want)
			}
		})
	}
}

// stopAfter is a buffer that calls stop once it contains line.
type stopAfter struct {
	bytes.Buffer
	line string
	stop func()
}

func (w *stopAfter) Write(p []byte) (int, error) {
	n, err := w.Buffer.Write(p)
	if strings.Contains(w.String(), w.line) {
		w.stop()
	}
	return n, err
}
