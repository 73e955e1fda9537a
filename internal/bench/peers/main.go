// Peers measures Reparto beside other systems, and writes the tables of docs/benchmarks.md.
//
//	make bench-peers ARGS=-install         in the root of the repository: only installs and builds
//	make bench-peers                       measures and writes all tables
//	go run . -tables jobs -rows River      in this directory; only prints
//
// This is a separate module, so that no other package depends on its requirements.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"runtime/debug"
	"slices"
	"syscall"
)

// options holds the values of the command line.
type options struct {
	tables, rows   regexp.Regexp
	rounds         int
	scale          scale
	write, install bool
}

func allTables(z scale) []table {
	return []table{jobsTable(z), callsTable(z), runsTable(z), costTable(z), outputTable(z), delayTable(z)}
}

func main() {
	debug.SetGCPercent(gcPercent)
	if role := os.Getenv(roleVariable); role != "" {
		os.Exit(play(role))
	}
	var o options
	flag.TextVar(&o.tables, "tables", regexp.MustCompile(""),
		"only the tables that match this `regexp`: jobs, calls, runs, cost, output, delay")
	flag.TextVar(&o.rows, "rows", regexp.MustCompile(""), "only the rows that match this `regexp`; they are not written")
	flag.IntVar(&o.rounds, "rounds", 3, "rounds of each table")
	flag.Float64Var((*float64)(&o.scale), "scale", 1, "multiplies times and numbers of tasks; below 1, nothing is written")
	flag.BoolVar(&o.write, "write", false, "write the results into docs/benchmarks.md and README.md")
	flag.BoolVar(&o.install, "install", false, "only install and build; Debian's packages need root")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := o.run(ctx); err != nil {
		complain("peers: %v", err)
		os.Exit(1)
	}
}

// run publishes each table as soon as it is measured. A failure does not stop later tables.
func (o *options) run(ctx context.Context) error {
	if o.scale <= 0 || o.rounds <= 0 {
		return errors.New("-scale and -rounds must be above 0")
	}
	var chosen []table
	for _, t := range allTables(o.scale) {
		t.rows = slices.DeleteFunc(t.rows, func(r row) bool { return !o.rows.MatchString(r.name) })
		if o.tables.MatchString(t.name) && len(t.rows) > 0 {
			chosen = append(chosen, t)
		}
	}
	if len(chosen) == 0 {
		return errors.New("no row matches -tables and -rows")
	}
	if err := prepare(ctx, o.install); err != nil || o.install {
		return err
	}
	write := o.write && o.rows.String() == "" && o.scale >= 1
	setup := describeSetup()
	fmt.Println(setup)
	var failures error
	for _, t := range chosen {
		results, err := t.measure(ctx, o.rounds)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		failures = errors.Join(failures, err)
		fmt.Printf("\n%s\n", t.markdown(results))
		if write {
			failures = errors.Join(failures, t.publish(top(), setup, results))
		}
	}
	return failures
}

// complain prints a message to standard error, because standard output is for the
// tables.
func complain(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
