package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
)

// flakySimulation fails by itself with seed 3, though without a fault only in the order 5. A fault whose name is a
// number shows with that seed. The multiples of 10 have a theme.
func flakySimulation(_ context.Context, fault string, args ...string) (output string) {
	number := func(flag string) int {
		n, _ := strconv.Atoi(args[slices.Index(args, flag)+1])
		return n
	}
	const broken = "seed %d breaks promise \"16 every task ends\": why\n"
	if fault == "" {
		var seed, lastOrder int
		_, _ = fmt.Sscanf(args[1], "%d.0-%d", &seed, &lastOrder)
		if seed == 3 && lastOrder >= 5 {
			return fmt.Sprintf(broken, 3)
		}
		return ""
	}
	themed := args[slices.Index(args, "-sim.theme")+1] != ""
	for seed, left := number("-sim.from"), number("-sim.count"); left > 0; seed++ {
		if themed && seed%10 != 0 {
			continue
		}
		left--
		output += fmt.Sprintf("=== RUN   TestClusters_/seed=%d\n", seed)
		if seed == 3 || strconv.Itoa(seed) == fault {
			return output + fmt.Sprintf(broken, seed)
		}
	}
	return output
}

func TestSearch_HintsAndThemes_DecideOnlyTheOrderOfSeeds(t *testing.T) {
	for name, c := range map[string]struct {
		fault fault
		hints hints
		found bool
		tried int
	}{
		"after a seed that fails by itself": {fault{name: "7"}, nil, true, 7},
		"beyond the limit":                  {fault{name: "9"}, nil, false, 8},
		"by its theme":                      {fault{name: "50", theme: "tens"}, nil, true, 5},
		"outside its theme":                 {fault{name: "7", theme: "tens"}, nil, true, 8 + 7},
		"by its hint":                       {fault{name: "99"}, hints{"99": 99}, true, 1},
		"after an outdated hint":            {fault{name: "7"}, hints{"7": 99}, true, 1 + 7},
		"with a hint that fails by itself":  {fault{name: "9"}, hints{"9": 3}, false, 1 + 8},
	} {
		s := searcher{options: options{seeds: 8, firstSeed: 1}, simulate: flakySimulation, hints: c.hints}
		want := ""
		if c.found {
			want = "seed " + c.fault.name + ` breaks promise "16 every task ends"`
		}
		if got := s.search(t.Context(), &c.fault); got.finding != want || got.tried != c.tried {
			t.Errorf("%s: got %+v, want %q after %d seeds", name, got, want, c.tried)
		}
	}
}

func TestHints_AfterASearch_HaveItsSeedsAndKeepTheOthers(t *testing.T) {
	s := searcher{options: options{seeds: 8, firstSeed: 1}, simulate: flakySimulation, hints: hints{"7": 99, "9": 98}}
	s.tryAll(t.Context(), []*fault{{name: "2"}, {name: "7"}, {name: "9"}}, io.Discard)
	path := filepath.Join(t.TempDir(), "hints")
	if err := s.hints.write(path); err != nil {
		t.Fatal(err)
	}
	got, err := readHints(path)
	if want := (hints{"2": 2, "7": 7, "9": 98}); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
