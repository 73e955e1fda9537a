package main

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// taking returns a starter of a contender whose calls take this long, and then return err.
func taking(d time.Duration, err error) contenderStarter {
	call := func(_ context.Context, _ int, payload []byte) ([]byte, error) {
		time.Sleep(d) // in simulated time
		return payload, err
	}
	return func(context.Context, *stage) (contender, error) { return contender{call: call}, nil }
}

func pairedTable(rows ...row) table {
	load := sliceLoad{2, 1, func(rate, _ float64) cells { return cells{someCallers.title: rate} }}
	return table{
		head: "in front", columns: []column{someCallers}, rows: rows,
		paired: &pairing{loads: []sliceLoad{load}, passes: 3, shares: []column{someCallers}},
	}
}

func TestAddRound_Pairing_ShowsSharesOfTheBestBaseline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		of := pairedTable(
			row{name: "slow", start: taking(20*time.Millisecond, nil), baseline: true},
			row{name: "fast", start: taking(10*time.Millisecond, nil), baseline: true},
			row{name: "ours", start: taking(5*time.Millisecond, nil)},
		)
		var r results
		err := r.addRound(t.Context(), of)
		want := "| slow | 0.50 |\n| fast | 1.00 |\n| ours | 2.00 |\n| " + bestBaseline + " | 200 |\n"
		if got := of.markdown(r); err != nil || !strings.Contains(got, want) {
			t.Errorf("%s\n%v; want\n%s", got, err, want)
		}
	})
}

func TestAddRound_PairedRowFails_AddsNoValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := errors.New("broken")
		of := pairedTable(
			row{name: "proxy", start: taking(time.Millisecond, nil), baseline: true},
			row{name: "ours", start: taking(time.Millisecond, broken)},
		)
		var r results
		err := r.addRound(t.Context(), of)
		got := of.markdown(r)
		if !errors.Is(err, broken) || !strings.Contains(got, "| proxy | – |") || !strings.Contains(got, "of ours: 1.") {
			t.Errorf("%s\n%v", got, err)
		}
	})
}

// The quotient of the medians would be 1.00.
func TestRatios_MachineChangesSpeed_DividePairByPair(t *testing.T) {
	of := pairedTable(
		row{name: noFrontName}, row{name: plainStubName}, row{name: streamStubName},
		row{name: previousPrefix + plainStubName, baseline: true},
	)
	r := results{values: map[[2]string][]float64{}}
	for _, each := range of.rows {
		r.values[[2]string{each.name, someCallers.title}] = []float64{200, 400, 800}
	}
	r.values[[2]string{previousPrefix + plainStubName, someCallers.title}] = []float64{100, 800, 400}
	if got := of.ratios(r); !strings.HasSuffix(got, "| 400 | 400 | 2.00 |\n") {
		t.Errorf("the ratios to the previous release are:%s", got)
	}
	got, isWhole := unaryReadmeTable(of.withShares(r))
	if !isWhole || !strings.Contains(got, "| 2.00 | 2.00 | 2.00 |") || !strings.Contains(got, "is 400 calls") {
		t.Errorf("the README gets:\n%s", got)
	}
}
