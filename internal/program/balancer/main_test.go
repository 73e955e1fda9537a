package balancer

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/cli/clitest"
)

func TestFlags_Documentation_ListsAll(t *testing.T) {
	clitest.Keys(t, newCommand(), reloadable)
}

// The example configuration has no unknown keys, and all its values take effect.
func TestConfig_Example_TakesEffect(t *testing.T) {
	var out, errs bytes.Buffer
	auth := t.TempDir() + "/auth.yaml"
	writeFile(t, auth, onePrincipal)
	code := run(context.Background(), []string{"--config", "../../../deploy/balancer.yaml", "--auth", auth, "--print-config"}, strings.NewReader(""), &out, &errs)
	if code != cli.OK {
		t.Fatal(errs.String())
	}
	lines := strings.Split(out.String(), "\n")
	for _, want := range []string{"grpc: 0.0.0.0:9090 # file", "log: json # file", "max-queued-tasks: 1000000 # file", "heartbeat: 10s # default"} {
		if !slices.Contains(lines, want) {
			t.Errorf("%q is not in\n%s", want, out.String())
		}
	}
}

func TestReloadable_EachKey_IsAFlag(t *testing.T) {
	flags := newCommand().Flags()
	for _, name := range reloadable {
		if flags.Lookup(name) == nil {
			t.Errorf("there is no flag %s", name)
		}
	}
}

// Negative numbers are rejected, with an error that names the key and the value.
func TestFlags_NegativeNumbers_AreRefused(t *testing.T) {
	for key, value := range map[string]string{
		"principal-tasks": "-1", "address-rate": "-3", "max-queued-tasks": "-5", "max-in-flight": "-1", "backoff": "-1s", "legacy-max-peers": "-2",
	} {
		var errs bytes.Buffer
		code := run(context.Background(), []string{"--" + key, value}, strings.NewReader(""), &errs, &errs)
		if want := "--" + key + " is " + value + "; give 0 or more"; code != cli.Usage || !strings.Contains(errs.String(), want) {
			t.Errorf("exit %d, %q; want %q", code, errs.String(), want)
		}
	}
}

func TestMaxMessage_BelowATask_IsRefused(t *testing.T) {
	for _, c := range []struct {
		args []string
		good bool
	}{
		{nil, true},
		{[]string{"--max-message", "3211264"}, true},
		{[]string{"--max-message", "3211263"}, false},
		{[]string{"--max-payload", "1000", "--max-message", "66536"}, true},
		{[]string{"--max-payload", "1000", "--max-message", "66535"}, false},
	} {
		cmd, o := newSettings()
		if err := cmd.ParseFlags(c.args); err != nil {
			t.Fatal(err)
		}
		if err := o.check(cmd.Flags()); (err == nil) != c.good || err != nil && !strings.Contains(err.Error(), "--max-message is") {
			t.Errorf("%q: %v; want it taken: %v", c.args, err, c.good)
		}
	}
}

func TestCheckpoints_Zero_IsRefused(t *testing.T) {
	for _, arg := range []string{"--checkpoints=0", "--checkpoint-limit=0s"} {
		cmd, o := newSettings()
		if err := cmd.ParseFlags([]string{arg}); err != nil {
			t.Fatal(err)
		}
		if err := o.check(cmd.Flags()); err == nil || !strings.Contains(err.Error(), "--checkpoints is ") {
			t.Errorf("%s: %v", arg, err)
		}
	}
}

func TestFlags_TaskPrefix_IsNotUsed(t *testing.T) { clitest.NoTaskFlags(t, newCommand()) }

func TestBackoff_AboveTheMaximum_IsCutOnlyByAGivenOne(t *testing.T) {
	for args, want := range map[string]string{"--backoff=1m": "1m0s", "--backoff=1m --max-backoff=10s": "10s"} {
		cmd, o := newSettings()
		if err := cmd.ParseFlags(strings.Fields(args)); err != nil {
			t.Fatal(err)
		}
		if err := o.check(cmd.Flags()); err != nil || o.Dispatch.Balance.MaxBackoff.String() != want {
			t.Errorf("%s: the maximum is %v, %v", args, o.Dispatch.Balance.MaxBackoff, err)
		}
	}
}

func TestRules_Flags_TurnEachOff(t *testing.T) {
	for _, off := range []string{"insecure", "reorder-overloaded", "avoid-failing-workers"} {
		cmd, o := newSettings()
		if err := cmd.ParseFlags([]string{"--" + off + "=false"}); err != nil {
			t.Fatal(err)
		}
		if err := o.check(cmd.Flags()); err != nil {
			t.Fatal(err)
		}
		got := [2]bool{o.Dispatch.Balance.NoOverloadReordering, o.Dispatch.Balance.NoFailingWorkerAvoidance}
		if want := [2]bool{off == "reorder-overloaded", off == "avoid-failing-workers"}; got != want {
			t.Errorf("without %s, the rules are off: %v; want %v", off, got, want)
		}
	}
}
