// Peers measures Reparto beside other systems, and writes the tables of docs/benchmarks.md.
//
//	make bench-peers ARGS=-install         in the root of the repository: only installs and builds
//	make bench-peers                       measures and writes all tables
//	make bench-peers ARGS='-previous REV'  also prints the ratios to an earlier release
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
	"time"
)

// options holds the values of the command line.
type options struct {
	tables, rows   regexp.Regexp
	rounds         int
	scale          scale
	write, install bool
	previous       string
	within         time.Duration
}

func allTables(z scale) []table {
	return []table{
		jobsTable(z), loneTable(z), runsTable(z), callsTable(z),
		outputTable(z), delayTable(z), insideTable(z), costTable(z), badDayTable(z),
		streamsTable(z), requestsTable(z),
		languagesTable(z), unaryTable(z), messagesTable(z),
	}
}

func main() {
	debug.SetGCPercent(gcPercent)
	if role := os.Getenv(roleVariable); role != "" {
		os.Exit(play(role))
	}
	var o options
	flag.TextVar(&o.tables, "tables", regexp.MustCompile(""),
		"only the tables that match this `regexp`: jobs, lone, inside, calls, bad-day, streams, requests, runs, cost, output, delay, "+
			"languages, unary, messages")
	flag.TextVar(&o.rows, "rows", regexp.MustCompile(""), "only the rows that match this `regexp`; they are not written")
	flag.IntVar(&o.rounds, "rounds", 3, "rounds of each table")
	flag.Float64Var((*float64)(&o.scale), "scale", 1, "multiplies times and numbers of tasks; below 1, nothing is written")
	flag.BoolVar(&o.write, "write", false, "write the results into docs/benchmarks.md and README.md")
	flag.BoolVar(&o.install, "install", false, "only install and build; Debian's packages need root")
	flag.StringVar(&o.previous, "previous", "", "also print the ratios to the jobs, runs and calls of this git `revision`")
	flag.DurationVar(&o.within, "within", 0, "leave out further rounds that would end after this time; 0: no limit")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := o.run(ctx); err != nil {
		complain("peers: %v", err)
		os.Exit(1)
	}
}

// run publishes a table after each of its rounds. A failure does not stop later measurements.
func (o *options) run(ctx context.Context) error {
	began := time.Now()
	if o.scale <= 0 || o.rounds <= 0 {
		return errors.New("-scale and -rounds must be above 0")
	}
	chosen, err := o.choose(ctx)
	if err != nil {
		return err
	}
	builds := ownBuilds(chosen)
	standsAlone := builds != nil && !o.install
	if standsAlone {
		err = runAll(ctx, builds)
	} else {
		err = prepare(ctx, o.install)
	}
	if err != nil || o.install {
		return err
	}
	write := o.write && o.rows.String() == "" && o.scale >= 1
	var setup string
	if !standsAlone { // it would lack the versions of the others
		setup = describeSetup()
	}
	all := slices.Repeat([]results{{hardware: describeHardware()}}, len(chosen))
	var failures error
	for turn := 0; turn < o.rounds*len(chosen) && ctx.Err() == nil; turn++ {
		t, r := chosen[turn%len(chosen)], &all[turn%len(chosen)]
		wouldEndLate := o.within > 0 && time.Since(began)+r.lastRound > o.within
		if r.rounds > 0 && wouldEndLate {
			continue
		}
		failures = errors.Join(failures, r.addRound(ctx, t))
		if write && ctx.Err() == nil {
			failures = errors.Join(failures, t.publish(top(), setup, *r))
		}
	}
	fmt.Println(setup)
	byTable := map[string]results{}
	for i, t := range chosen {
		fmt.Printf("\n%s\n%s", t.markdown(all[i]), t.ratios(all[i]))
		byTable[t.name] = t.withShares(all[i])
	}
	summary, isWhole := readmeTable(byTable, describeHardware())
	fmt.Print("\n", summary)
	if write && isWhole {
		failures = errors.Join(failures, publishReadme(top(), "readme", summary))
	}
	summary, isWhole = unaryReadmeTable(byTable["unary"])
	if write && isWhole {
		failures = errors.Join(failures, publishReadme(top(), "readme-unary", summary))
	}
	return errors.Join(failures, context.Cause(ctx))
}

// choose returns the tables with the rows to measure. It builds the previous release, if there is one.
func (o *options) choose(ctx context.Context) (chosen []table, err error) {
	for _, t := range allTables(o.scale) {
		isWanted := func(r row) bool {
			return o.rows.MatchString(r.name) && (!r.unlisted || o.previous != "")
		}
		t.rows = slices.DeleteFunc(t.rows, func(r row) bool { return !isWanted(r) && !r.baseline })
		if o.tables.MatchString(t.name) && slices.ContainsFunc(t.rows, isWanted) {
			chosen = append(chosen, t)
		}
	}
	if len(chosen) == 0 {
		return nil, errors.New("no row matches -tables and -rows")
	}
	if o.previous == "" {
		return chosen, nil
	}
	previous, err := buildRelease(ctx, o.previous)
	if err != nil {
		return nil, err
	}
	for i, t := range chosen {
		chosen[i].rows = append(t.rows, previous.rows(t, o.scale)...)
	}
	return chosen, nil
}

// complain prints a message to standard error, because standard output is for the
// tables.
func complain(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
