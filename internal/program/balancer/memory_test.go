package balancer

import (
	"bytes"
	"context"
	"regexp"
	"strings"
	"testing"

	"reparto/internal/cli"
)

// settingsOf returns the settings for a command line.
func settingsOf(t *testing.T, args ...string) (*settings, error) {
	t.Helper()
	cmd, o := newSettings()
	if err := cmd.ParseFlags(args); err != nil {
		t.Fatal(err)
	}
	return o, o.check(cmd.Flags())
}

func TestLimits_NotGiven_FollowMemory(t *testing.T) {
	small, err := settingsOf(t, "--memory", "268435456")
	if err != nil {
		t.Fatal(err)
	}
	large, err := settingsOf(t, "--memory", "8589934592")
	if err != nil {
		t.Fatal(err)
	}
	for name, of := range map[string]func(*settings) int{
		"max-bytes":         func(o *settings) int { return o.Dispatch.Balance.MaxBytes },
		"max-resident":      func(o *settings) int { return o.Dispatch.Balance.MaxResident },
		"max-durable-tasks": func(o *settings) int { return o.Dispatch.Balance.MaxDurableTasks },
		"max-enqueue-bytes": func(o *settings) int { return o.API.MaxEnqueueBytes },
		"max-outbox":        func(o *settings) int { return o.RPC.MaxOutbox },
		"intake-limit":      func(o *settings) int { return o.RPC.IntakeLimit },
		"store-memory":      func(o *settings) int { return o.Disk.Memory },
	} {
		if s, l := of(small), of(large); s <= 0 || s >= l || s > 128<<20 {
			t.Errorf("%s: %d with 256 MiB, %d with 8 GiB", name, s, l)
		}
	}
}

func TestLimits_Given_ArePreferred(t *testing.T) {
	o, err := settingsOf(t, "--memory", "268435456", "--max-bytes", "900000000", "--store-reads", "7", "--max-outbox", "1000")
	if err != nil {
		t.Fatal(err)
	}
	if b := o.Dispatch.Balance.MaxBytes; b != 900000000 || o.Dispatch.MaxReads != 7 || o.RPC.MaxOutbox != 1000 {
		t.Errorf("max-bytes %d, store-reads %d, max-outbox %d", b, o.Dispatch.MaxReads, o.RPC.MaxOutbox)
	}
}

func TestLimits_OutOfRange_AreRefused(t *testing.T) {
	for _, c := range []struct {
		flag, value string
		good        bool
	}{
		{"--stream-window", "65535", false}, {"--stream-window", "65536", true},
		{"--stream-window", "1073741824", true}, {"--stream-window", "1073741825", false},
		{"--intake-limit", "33554431", false}, {"--intake-limit", "33554432", true},
	} {
		_, err := settingsOf(t, c.flag, c.value)
		if (err == nil) != c.good || err != nil && !strings.Contains(err.Error(), c.flag+" is "+c.value) {
			t.Errorf("%s %s: %v", c.flag, c.value, err)
		}
	}
}

func TestStart_LogsLimits(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var out bytes.Buffer
	errs := stopAfter{line: "limits derived", stop: stop}
	t.Setenv("GOMEMLIMIT", "off") // the limit must not affect other tests in this process
	code := run(ctx, []string{"--memory", "268435456", "--max-bytes", "5000000", "--grpc", "127.0.0.1:0", "--http", "", "--legacy-clients", "", "--legacy-workers", "", "--store", "memory:"}, strings.NewReader(""), &out, &errs)
	if want := regexp.MustCompile(`memory=268435456 source=flag gomemlimit=\d+ .*max-bytes=5000000 .*max-resident=16777216 `); code != cli.OK || !want.MatchString(errs.String()) {
		t.Errorf("exit code %d, and it logged %s", code, errs.String())
	}
}

func TestSize_LimitIsRaised_AccountHasRoomForIt(t *testing.T) {
	o, err := settingsOf(t, "--memory", "268435456", "--max-bytes", "900000000")
	if err != nil {
		t.Fatal(err)
	}
	if b := o.Dispatch.Balance; b.MaxMemory <= b.MaxBytes {
		t.Errorf("the account has %d bytes, and --max-bytes is %d", b.MaxMemory, b.MaxBytes)
	}
}
