package main

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"reparto/internal/server"
	"reparto/internal/test/testkit"
)

// playTurnsAt runs the first part of the demo at a balancer with these options, and returns its output.
func playTurnsAt(t *testing.T, o server.Options) (string, error) {
	t.Helper()
	const free = "127.0.0.1:0"
	o.Address, o.Legacy.WorkerAddress = free, free
	s, err := server.Listen(o)
	if err != nil {
		t.Fatal(err)
	}
	testkit.Background(t, s.Run)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	var broken atomic.Bool
	wait, err := startWorkers(ctx, s, &broken, slog.New(slog.DiscardHandler))
	defer func() {
		cancel()
		if err := wait(); err != nil {
			t.Error(err)
		}
	}()
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	err = playTurns(ctx, s, &broken, &out)
	return out.String(), err
}

func TestPlayTurns_BalancerPassesNoWorkerOver_Fails(t *testing.T) {
	var o server.Options
	o.Dispatch.Balance.NoFailingWorkerAvoidance = true
	out, err := playTurnsAt(t, o)
	if err == nil || !strings.Contains(err.Error(), "passes it over") || strings.Contains(out, "passes it over") {
		t.Errorf("got %v, after:\n%s", err, out)
	}
}

func TestStages_CallsThatContradictTheClaim_AreRejected(t *testing.T) {
	for _, c := range []struct {
		stage int
		marks string
		holds bool
	}{
		{0, "1 2 3 1 2 3", true},
		{0, "1 2 3 2 1 3", false},
		{0, "1 2 1 2 1 2", false},
		{0, "1 x 3 1 2 3", false},
		{1, "1 x 3 1 x 3 1 x 3 1 x 3 1 x 3", true},
		{1, "1 x 3 1 x 3 1 x 3 1 x 3 1 3 1", false},
		{2, "1 3 1 x 3 1 3", true},
		{2, "1 3 1 3 1 3 1", false},
		{2, "1 1 x 3 1 3 1", false},
		{3, "1 3 1 2 3 1 2 3", true},
		{3, "1 3 1 2 3 1 3 1", false},
		{3, "1 3 1 3 1 3 1 2", false},
		{3, "1 3 1 3 1 3 1 3", false},
	} {
		var seen turns
		for mark := range strings.FieldsSeq(c.marks) {
			seen = append(seen, turn{workerID: "worker-" + strings.Replace(mark, "x", "2", 1), failed: mark == "x"})
		}
		if st := stages()[c.stage]; st.holds(seen) != c.holds {
			t.Errorf("%s %v: want %v", st.claim, seen, c.holds)
		}
	}
}
