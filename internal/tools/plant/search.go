package main

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// controlOrders are the orders in which a seed runs without the fault. A fault shifts the order of goroutines, and
// a seed may fail by itself in some orders only. These miss one that does so in a third of them once in 130 times.
const controlOrders = "0-11"

// A simulator runs the simulation with a fault switched on, or none for "", and returns what it prints.
type simulator func(ctx context.Context, fault string, args ...string) string

func simulationAt(program string) simulator {
	return func(ctx context.Context, fault string, args ...string) string {
		sim := exec.CommandContext(ctx, program, append([]string{"-test.v", "-test.run", "^TestClusters_"}, args...)...)
		sim.Dir, sim.Env = simulation, append(os.Environ(), switchVariable+"="+fault)
		sim.Cancel = func() error { return sim.Process.Signal(os.Interrupt) } // so that it ends its seed's process
		sim.WaitDelay = 5 * time.Second
		output, _ := sim.CombinedOutput() // it fails for a finding, and is stopped at the limit
		return string(output)
	}
}

var (
	// anyFinding matches what the simulation prints for a broken promise, or for a crash of the product.
	anyFinding = regexp.MustCompile(`seed \d+ breaks promise "[^"]*"|(?m)^panic: [^\d\n]{0,80}`)
	lastSeed   = regexp.MustCompile(`(?s).*=== RUN +\S+/seed=(\d+)`)
)

// search runs seeds with a fault, and returns the first finding that the same seed does not show without it; empty
// if there is none in time. Only the runs with the fault count against that time.
func search(ctx context.Context, simulate simulator, fault string, o options) string {
	for from, left := o.firstSeed, o.limit; left > 0; {
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, left)
		output := simulate(limited, fault, "-sim.first", "-sim.for", left.String(),
			"-sim.from", strconv.FormatUint(from, 10))
		cancel()
		left -= time.Since(began)
		findings, seed := anyFinding.FindAllString(output, -1), lastSeed.FindStringSubmatch(output)
		if len(findings) == 0 || seed == nil {
			return ""
		}
		control := simulate(ctx, "", "-sim.seeds", seed[1]+"."+controlOrders)
		for _, finding := range findings {
			if ctx.Err() == nil && !strings.Contains(control, finding) {
				return finding
			}
		}
		from, _ = strconv.ParseUint(seed[1], 10, 64) // it has only digits
		from++
	}
	return ""
}
