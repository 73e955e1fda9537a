package commands

import (
	"context"
	"errors"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/test/testkit"
	"reparto/internal/text/shell"
	"reparto/worker"
)

func TestAdvice_OnePayoutHasFailed_PaysEachOnce(t *testing.T) {
	p := &provider{}
	b := p.failRun(t, func(ctx context.Context, task worker.Task) (_ []byte, failure error) {
		switch person := string(task.Payload); person {
		case "ann":
			return nil, p.doOnceMended(ctx, person, worker.StepOptions{})
		case "bo":
			return nil, p.do(ctx, person)
		}
		people := []worker.ChildTask{{Function: "main", Payload: []byte("ann")}, {Function: "main", Payload: []byte("bo")}}
		children, err := worker.StartAll(ctx, "pay", people)
		if err == nil {
			_, err = worker.WaitAll(ctx, children...)
		}
		if _, failed := errors.AsType[*worker.ChildError](err); err != nil && !failed {
			return nil, err
		}
		return nil, errors.Join(err, p.do(ctx, "report"))
	})
	const advice = `--repeat pay/0" \(forgets kept failures: pay/0\)`
	b.advised(t, advice, "explain", "t")
	command := b.advised(t, advice, "retry", "t")[0]
	b.want(t, cli.Failed, `.*`, "wait", "t")
	b.want(t, cli.OK, `.*`, command...)
	b.want(t, cli.OK, `\n`, "wait", "t")
	p.want(t, "ann, bo, report")
}

func TestAdvice_CleanUpAndFallback_AsksOneBank(t *testing.T) {
	p := &provider{}
	b := p.failRun(t, func(ctx context.Context, _ worker.Task) ([]byte, error) {
		err := errors.Join(worker.OnAbort(ctx, "undo", worker.ChildTask{Function: "release"}), p.do(ctx, "reserve"))
		if err == nil && p.doOnceMended(ctx, "first", worker.StepOptions{Decision: true}) != nil {
			err = p.doOnceMended(ctx, "second", worker.StepOptions{})
		}
		return nil, err
	})
	b.want(t, cli.OK, `t is still FAILED.*keeps the failures of: first\n.*`, "retry", "t", "--from=second", "--dry-run")
	b.want(t, cli.OK, `.*"repeated": ?\[\s*"reserve".*`, "retry", "t", "--from=reserve", "--dry-run", "--output=json")
	t.Setenv("REPARTO_DRY_RUN", "yes")
	b.want(t, cli.OK, `t is still FAILED.*`, "retry", "t", "--from=second")
	t.Setenv("REPARTO_DRY_RUN", "no")
	b.want(t, cli.OK, `.*`, b.advised(t, `undone: reserve.*forgets kept failures: first`, "retry", "t")[0]...)
	b.want(t, cli.OK, `\n`, "wait", "t")
	p.want(t, "release, reserve, second")
}

// pasted finds the first suggested command in a message, and returns its arguments as a real shell parses them.
func pasted(t *testing.T, text string) []string {
	t.Helper()
	if _, err := exec.LookPath("sh"); err != nil {
		testkit.Missing(t, "sh", err)
	}
	_, command, _ := shell.CutCommand(text)
	if command == "" {
		t.Fatalf("no command in %s", text)
	}
	script := `reparto() { printf '%s\n' "$@"; }; ` + command[1:len(command)-1]
	out, err := exec.CommandContext(t.Context(), "sh", "-c", script).Output()
	if err != nil {
		t.Fatalf("%s: %v", command, err)
	}
	return strings.Split(strings.TrimSuffix(string(out), "\n"), "\n")
}

func TestAdvice_AnyName_CanBePastedIntoAShell(t *testing.T) {
	const name = "-O'Neil  \"a\\b\" $HOME `true` *;~ ñ\u00a0\u202e!"
	p := &provider{}
	b := p.failRun(t, func(ctx context.Context, _ worker.Task) ([]byte, error) {
		err := errors.Join(p.doOnceMended(ctx, name, worker.StepOptions{Decision: true}), p.do(ctx, "report"))
		if err == nil {
			_, err = worker.Receive(ctx, "answer", name)
		}
		return nil, err
	})
	want := []string{"retry", "t", "--repeat", name}
	for _, asked := range []string{"explain t", "get t", "wait t", "retry t --dry-run"} {
		_, out, errs := b.asked(t, "", strings.Fields(asked)...)
		if got := pasted(t, display.Wrap(out+errs, 30, 0)); !slices.Equal(got, want) {
			t.Errorf("%s: got %q", asked, got)
		}
	}
	b.want(t, cli.OK, `.*`, want...)
	var text string
	testkit.Eventually(t, "the task waits for its signal", func() bool {
		text = b.want(t, cli.OK, `.*`, "explain", "t")
		return strings.Contains(text, "VALUE")
	})
	b.want(t, cli.OK, `.*`, pasted(t, text)...)
	b.want(t, cli.OK, `\n`, "wait", "t")
}
