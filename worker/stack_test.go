package worker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/repartotest"
	"reparto/worker"
)

// stackOf runs a task that ends as fail does, and returns the stack of its attempt.
func stackOf(t *testing.T, o worker.Options, fail func() error) string {
	t.Helper()
	b := repartotest.Start(t)
	b.Work(worker.Handlers{"f": func(context.Context, worker.Task) ([]byte, error) { return nil, fail() }}, o)
	c := b.Client()
	if _, err := c.Run(t.Context(), client.DurableTask{ID: "a", Function: "f"}); err == nil {
		t.Fatal("the task succeeded")
	}
	info, err := c.Get(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	failed, _ := errors.AsType[*client.TaskError](info.Attempts[0].Err)
	return failed.Stack
}

func TestStack_EachKindOfFailure_ShowsCausesAndPlace(t *testing.T) {
	const here = `\n\n\S+worker_test\.TestStack_\S+\n\t\S*stack_test.go:\d+\n\S+stackOf\S+\n\t\S+$`
	missing := &fs.PathError{Op: "open", Path: "x", Err: io.EOF}
	for want, fail := range map[string]func() error{
		`^\*fmt.wrapError: load: open x: EOF\ncaused by \*fs.PathError: open x: EOF\ncaused by \*errors.errorString: EOF$`: func() error {
			return fmt.Errorf("load: %w", missing)
		},
		`^\*errors.joinError: a\n    EOF\n  caused by \*errors.errorString: a\n  caused by \*errors.errorString: EOF$`: func() error {
			return errors.Join(errors.New("a"), io.EOF)
		},
		`^\*errors.errorString: EOF` + here:                             func() error { return worker.Fail("X", io.EOF) },
		`^the handler panicked: runtime error: index out of .*` + here:  func() error { return []error{}[len(missing.Op)] },
		`^the handler panicked: EOF\ncaused by \*errors\S+: EOF` + here: func() error { panic(io.EOF) },
		"^first\uFFFD✓+\n\\[…]\n✓+last$": func() error {
			return worker.WithStack(io.EOF, "first\xff"+strings.Repeat("✓", 1<<20)+"last")
		},
	} {
		got := stackOf(t, worker.Options{Log: slog.New(slog.DiscardHandler)}, fail)
		if !regexp.MustCompile(want).MatchString(got) || len(got) > 8<<10 || !utf8.ValidString(got) {
			t.Errorf("got\n%.500s\nwant %s", got, want)
		}
	}
}

func TestLog_UnexpectedError_IsLogged(t *testing.T) {
	defer log.SetOutput(log.Writer())
	for name, c := range map[string]struct {
		err                     error
		own, withText           bool
		wantLogged, wantItsText bool
	}{
		"no log":       {io.ErrShortWrite, false, false, true, true},
		"log":          {io.ErrShortWrite, true, false, true, false},
		"LogErrorText": {io.ErrShortWrite, true, true, true, true},
		"expected":     {worker.Fail("X", io.ErrShortWrite), false, false, false, false},
	} {
		out, o := new(testkit.Output), worker.Options{LogErrorText: c.withText}
		if log.SetOutput(out); c.own {
			o.Log = out.Logger(slog.LevelInfo)
		}
		stackOf(t, o, func() error { return c.err })
		if got := out.String(); strings.Contains(got, "task failed") != c.wantLogged || strings.Contains(got, "short write") != c.wantItsText {
			t.Errorf("%s: the log has %q", name, got)
		}
	}
}
