package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/internal/text/shell"
	"reparto/repartotest"
)

// execTask starts a worker for the command, and enqueues the task a for it.
func execTask(t *testing.T, command, payload string, flags ...string) (context.Context, *client.Client) {
	t.Helper()
	testkit.Unix(t, "sh")
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	t.Cleanup(cancel)
	b := repartotest.Start(t)
	start(t, append(flags, "--balancer", b.Address(), "--exec", "f="+command)...)
	c := b.Client()
	if _, err := c.Enqueue(ctx, client.DurableTask{ID: "a", Function: "f", Payload: []byte(payload)}); err != nil {
		t.Fatal(err)
	}
	return ctx, c
}

func TestExec_OutputFlags_SelectWhatTheTaskGets(t *testing.T) {
	for flag, want := range map[string][]string{"--builtin": nil, "--exec-log": {"log   one", "log two"}, "--exec-emit": {"data out"}} {
		ctx, c := execTask(t, `printf out; printf '  one\ntwo' >&2`, "", flag)
		var got []string
		for item, err := range c.Output(ctx, "a", client.OutputOptions{Follow: true}) {
			if err != nil {
				t.Fatal(err)
			}
			if item.Kind != client.OutputEnd {
				got = append(got, fmt.Sprint(item.Kind, " ", item.Line, string(item.Data)))
			}
		}
		if out, err := c.Wait(ctx, "a"); !slices.Equal(got, want) || string(out.Result) != "out" {
			t.Errorf("%s: got %q and the result %q, %v", flag, got, out.Result, err)
		}
	}
}

// The command waits until its first output has been read. It then writes more than a worker may
// hold, and ends long before that is acknowledged.
func TestExecEmit_LongText_ArrivesLiveAndInWholeCharacters(t *testing.T) {
	gate, text := filepath.Join(t.TempDir(), "gate"), strings.Repeat("✓", 200_000)
	ctx, c := execTask(t, `printf 'a\342\234'; until [ -e `+shell.Word(gate)+` ]; do sleep 0.01; done; printf '\223'; cat`, text, "--exec-emit")
	var data bytes.Buffer
	for item, err := range c.Output(ctx, "a", client.OutputOptions{Follow: true}) {
		if err = errors.Join(err, os.WriteFile(gate, nil, 0o600)); err != nil || !utf8.Valid(item.Data) {
			t.Fatalf("at %s: %v, or a character is split", item.Position, err)
		}
		data.Write(item.Data)
	}
	if out, err := c.Wait(ctx, "a"); data.String() != "a✓"+text || !bytes.Equal(out.Result, data.Bytes()) {
		t.Errorf("got %d bytes of data and %d of result, %v", data.Len(), len(out.Result), err)
	}
}

func TestExec_Failure_HasTheEndOfStandardErrorAsStack(t *testing.T) {
	var end strings.Builder
	for n := 98_636; n <= 100_000; n++ {
		fmt.Fprintln(&end, n)
	}
	for command, want := range map[string]string{"exit 1": "", "cat >&2; exit 1": "Traceback\n  line 2", "seq 100000 >&2; exit 1": strings.TrimSpace(end.String())} {
		ctx, c := execTask(t, command, "Traceback\n  line 2\n", "--log-level", "error")
		_, failure := c.Wait(ctx, "a")
		info, err := c.Get(ctx, "a")
		if failure == nil || err != nil {
			t.Fatalf("%s: got %v, %v", command, failure, err)
		}
		if failed, _ := errors.AsType[*client.TaskError](info.Attempts[0].Err); failed.Stack != want {
			t.Errorf("%s: the stack has %d bytes: %.60q", command, len(failed.Stack), failed.Stack)
		}
	}
}

// The command waits until its first piece has come. It then writes more than one emit may have.
func TestExecEmit_CallThatStreams_GetsTheOutputLive(t *testing.T) {
	testkit.Unix(t, "sh")
	gate, text := filepath.Join(t.TempDir(), "gate"), strings.Repeat("✓", 200_000)
	b := repartotest.Start(t)
	start(t, "--exec-emit", "--balancer", b.Address(), "--exec", `f=printf a; until [ -e `+shell.Word(gate)+` ]; do sleep 0.01; done; cat`)
	answer := b.Client().Stream(t.Context(), client.Task{Function: "f", Payload: []byte(text), Timeout: testkit.Patience})
	var data bytes.Buffer
	for piece, err := range answer.Pieces() {
		if err = errors.Join(err, os.WriteFile(gate, nil, 0o600)); err != nil || !utf8.Valid(piece) {
			t.Fatalf("after %d bytes: %.20q, %v", data.Len(), piece, err)
		}
		data.Write(piece)
	}
	if out, err := answer.Result(); data.String() != "a"+text || string(out.Result) != data.String() {
		t.Errorf("%d bytes of pieces, a result of %d bytes, error %v", data.Len(), len(out.Result), err)
	}
}
