package main

import (
	"context"
	"math/rand/v2"
	"strconv"
	"strings"
)

// A machine is the conditions under which a round runs.
type machine struct {
	processors int
	busy       bool // a loop keeps one processor busy
}

// machines are used in turn.
var machines = []machine{
	{processors: 2},
	{processors: 1},
	{processors: 8},
	{processors: 2, busy: true},
	{processors: 8},
}

// A round is one process of a test binary. Go shuffles the tests once in a process, however often they run.
type round struct {
	machine
	seed    int
	count   int
	pattern string
	skip    []string
}

func newRound(number int, pattern string) round {
	return round{machine: machines[number%len(machines)], seed: rand.IntN(1e9), count: 1, pattern: pattern}
}

func (r round) arguments() []string {
	arguments := []string{
		"-test.cpu=" + strconv.Itoa(r.processors),
		"-test.shuffle=" + strconv.Itoa(r.seed),
		"-test.count=" + strconv.Itoa(r.count),
	}
	if r.pattern != "" {
		arguments = append(arguments, "-test.run="+r.pattern)
	}
	// Selecting the other tests with -run would also turn on their long parts (testkit.Long).
	if len(r.skip) > 0 {
		arguments = append(arguments, "-test.skip=^("+strings.Join(r.skip, "|")+")$")
	}
	return arguments
}

// repeat runs all tests of a package a few times, which shows the quick ones, and then only those.
func repeat(ctx context.Context, tests binary, o options) *tally {
	results := newTally()
	for number := range o.runs {
		results.add(tests.run(ctx, newRound(number, o.pattern)))
	}

	// Go ignores -count for examples, so these need further rounds.
	for number := range o.quickRuns - o.runs {
		finished := results.finished(o.quickLimit, o.quickRuns)
		if len(finished) == len(results.tests) {
			break
		}
		if number >= len(machines) && results.failed() {
			break // a test that ends its process would use up all rounds
		}
		r := newRound(number, o.pattern)
		r.count = (o.quickRuns - o.runs + len(machines) - 1) / len(machines)
		r.skip = finished
		results.add(tests.run(ctx, r))
	}
	return results
}
