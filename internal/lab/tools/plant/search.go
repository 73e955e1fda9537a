package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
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
		output, _ := sim.CombinedOutput() // it fails for a finding
		return string(output)
	}
}

var (
	// anyFinding matches what the simulation prints for a broken promise, or for a crash of the product.
	anyFinding = regexp.MustCompile(`seed \d+ breaks promise "[^"]*"|(?m)^panic: [^\d\n]{0,80}`)
	seedLine   = regexp.MustCompile(`=== RUN +\S+/seed=(\d+)`)
)

// A searcher looks for seeds that show faults. It counts seeds and not time, so that its score is the same on every
// machine.
type searcher struct {
	options
	simulate simulator
	hints    hints // tryAll adds the seeds that it finds
}

// A result says how the search for one fault has ended.
type result struct {
	finding string // empty if the fault was not found
	seed    uint64 // that shows the finding
	tried   int    // how many seeds have run with the fault
}

// tryAll prints a line for each fault.
func (s searcher) tryAll(ctx context.Context, faults []*fault, out io.Writer) (found, tried int) {
	for _, f := range faults {
		if len(s.only) > 0 && !slices.Contains(s.only, f.name) || ctx.Err() != nil {
			continue
		}
		r := s.search(ctx, f)
		tried++
		if r.finding == "" {
			r.finding = "NOT FOUND"
		} else {
			found++
			s.hints[f.name] = r.seed
		}
		_, _ = fmt.Fprintf(out, "%-38s promise %-2s %3d seeds  %s\n", f.name, f.promise, r.tried, r.finding) // run checks out
	}
	return found, tried
}

// search tries the seed that has last found a fault, then seeds of its theme, then any seeds.
func (s searcher) search(ctx context.Context, f *fault) (r result) {
	if hint, known := s.hints[f.name]; known {
		s.trySeeds(ctx, f, batch{from: hint, count: 1}, &r)
	}
	if f.theme != "" {
		s.trySeeds(ctx, f, batch{theme: f.theme, from: s.firstSeed, count: s.seeds}, &r)
	}
	s.trySeeds(ctx, f, batch{from: s.firstSeed, count: s.seeds}, &r)
	return r
}

// A batch is a number of seeds from one on, perhaps only those of a theme.
type batch struct {
	theme string
	from  uint64
	count int
}

// trySeeds runs a batch with a fault, until r has a finding.
func (s searcher) trySeeds(ctx context.Context, f *fault, b batch, r *result) {
	for b.count > 0 && r.finding == "" && ctx.Err() == nil {
		output := s.simulate(ctx, f.name, "-sim.first", "-sim.theme", b.theme,
			"-sim.from", strconv.FormatUint(b.from, 10), "-sim.count", strconv.Itoa(b.count))
		seeds := seedLine.FindAllStringSubmatch(output, -1)
		if len(seeds) == 0 {
			fmt.Fprintf(os.Stderr, "%s: no seed has run:\n%s", f.name, output)
			return
		}
		r.tried += len(seeds)
		r.seed, _ = strconv.ParseUint(seeds[len(seeds)-1][1], 10, 64) // it has only digits
		r.finding = s.ownFinding(ctx, r.seed, output)
		b.from, b.count = r.seed+1, b.count-len(seeds)
	}
}

// ownFinding returns the first finding in the output that the seed does not show without the fault; empty if there is
// none.
func (s searcher) ownFinding(ctx context.Context, seed uint64, output string) string {
	findings := anyFinding.FindAllString(output, -1)
	if len(findings) == 0 {
		return ""
	}
	control := s.simulate(ctx, "", "-sim.seeds", fmt.Sprint(seed, ".", controlOrders))
	for _, finding := range findings {
		if ctx.Err() == nil && !strings.Contains(control, finding) {
			return finding
		}
	}
	return ""
}
