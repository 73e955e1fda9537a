package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"
)

// flakySimulation fails by itself with seed 3, though without a fault only in the order 5. Seed 7 shows one fault.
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
	for seed := number("-sim.from"); seed < 10; seed++ {
		output += fmt.Sprintf("=== RUN   TestClusters_/seed=%d\n", seed)
		if seed == 3 || seed == 7 && fault == "visible" {
			return output + fmt.Sprintf(broken, seed)
		}
	}
	return output
}

func TestSearch_SeedFailsByItself_IsNotCredited(t *testing.T) {
	for fault, want := range map[string]string{"visible": `seed 7 breaks promise "16 every task ends"`, "hidden": ""} {
		if got := search(t.Context(), flakySimulation, fault, options{limit: time.Hour, firstSeed: 1}); got != want {
			t.Errorf("%s: got %q, want %q", fault, got, want)
		}
	}
}
