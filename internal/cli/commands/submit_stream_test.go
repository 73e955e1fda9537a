package commands

import (
	"bytes"
	"context"
	"errors"
	"io"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// emitParts emits each part of a payload such as "a|b=result". The result "fail" is a failure.
func emitParts(ctx context.Context, task worker.Task) ([]byte, error) {
	parts, result, _ := strings.Cut(string(task.Payload), "=")
	for part := range strings.FieldsFuncSeq(parts, func(r rune) bool { return r == '|' }) {
		if err := worker.Emit(ctx, []byte(part)); err != nil {
			return nil, err
		}
	}
	if result == "fail" {
		return nil, errors.New("no more")
	}
	return []byte(result), nil
}

func TestSubmitStream_EachOutcome_KeepsStandardOutputForTheAnswer(t *testing.T) {
	b := startBalancer(t, worker.Handlers{"parts": emitParts})
	const failure = "task 1: no more (HANDLER_ERROR, attempt 1, worker w1)\n"
	for _, c := range []struct {
		flags, payload string
		code           int
		out, errs      string
	}{
		{"", "a|b=", cli.OK, "ab", ""},
		{"", "a|b=ab", cli.OK, "ab", ""},
		{"", "a|b=2", cli.OK, "ab", "result: 2\n"},
		{"", "=2", cli.OK, "2\n", ""},
		{"", "\xc3|\xb1=", cli.OK, "ñ", ""},
		{"", "a=fail", cli.Failed, "a", failure},
		{"", "=fail", cli.Failed, "", failure},
		{"--idempotent", "a=", cli.OK, "a", ""},
		{"--output json", "a|\xc3=2", cli.OK, `{"piece":{"text":"a"}}` + "\n" + `{"piece":{"data":"ww=="}}` + "\n" +
			`{"function":"parts","text":"2","attempt":1,"worker_id":"w1"}` + "\n", ""},
	} {
		args := append(strings.Fields(c.flags), "--stream", "--file", "-", "parts")
		code, out, errs := submit(t, b, c.payload, args...)
		out = regexp.MustCompile(`"task_id":"[^"]+",`).ReplaceAllString(out, "")
		if code != c.code || out != c.out || errs != c.errs {
			t.Errorf("%s %q: exit code %d, stdout %q, stderr %q", c.flags, c.payload, code, out, errs)
		}
	}
	code, out, _ := submit(t, b, "", "--stream", "--output", "json", "parts", "a=fail")
	if lines := strings.Split(out, "\n"); code != cli.Failed || len(lines) != 3 || !strings.Contains(lines[1], `"error":{`) {
		t.Errorf("a failure as JSON: exit code %d, stdout %q", code, out)
	}
}

// onWrite calls a function instead of writing.
type onWrite func() error

func (w onWrite) Write(p []byte) (int, error) { return len(p), w() }

func TestSubmitStream_EndsAtTheFirstPiece_CancelsTheHandler(t *testing.T) {
	cancelled := make(chan struct{}, 1)
	b := startBalancer(t, worker.Handlers{"endless": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		_ = worker.Emit(ctx, []byte("a"))
		<-ctx.Done()
		cancelled <- struct{}{}
		return nil, ctx.Err()
	}})
	for _, format := range []string{"text", "json"} {
		args := []string{"submit", "-b", b.address, "--stream", "--output", format, "endless", "x"}
		ctx, interrupt := context.WithCancel(t.Context())
		for want, stdout := range map[int]onWrite{
			cli.OK:          func() error { return syscall.EPIPE },
			cli.Failed:      func() error { return syscall.ENOSPC },
			cli.Interrupted: func() error { interrupt(); return nil },
		} {
			run := t.Context()
			if want == cli.Interrupted {
				run = ctx
			}
			if code := Run(run, args, strings.NewReader(""), stdout, io.Discard); code != want {
				t.Errorf("%s: exit code %d, want %d", format, code, want)
			}
			<-cancelled
		}
		interrupt()
	}
}

func TestSubmitStream_FlagsThatCannotWork_AreRefused(t *testing.T) {
	for _, args := range []string{"f a b", "f -", "--payload a --payload b f", "--id x f a", "-o out f a", "--log classic f a"} {
		var out, errs bytes.Buffer
		code := Run(t.Context(), append([]string{"submit", "--stream"}, strings.Fields(args)...), strings.NewReader(""), &out, &errs)
		if code != cli.Usage || out.Len() > 0 || !strings.Contains(errs.String(), "--stream ") {
			t.Errorf("%s: exit code %d, stdout %q, stderr %q", args, code, &out, &errs)
		}
	}
	args := []string{"submit", "--stream", "-b", testkit.FreePort(t), "--connect-timeout", "50ms", "f", "a"}
	if code := Run(t.Context(), args, strings.NewReader(""), io.Discard, io.Discard); code != cli.NoConnection {
		t.Errorf("without a balancer: exit code %d", code)
	}
}
