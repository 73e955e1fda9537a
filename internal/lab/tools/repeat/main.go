// Repeat finds tests that fail by chance. It links the tests of each package once, and runs them many times, in
// shuffled order and without Go's cache:
//
//	internal/lab/run repeat ./...
//	internal/lab/run repeat -run TestCancel -quick 1000 ./internal/api
//
// It prints how often each test has failed, with the command and the output of the first failed run.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

type options struct {
	pattern    string        // for the tests' flag -run; empty: the tests of a plain "go test"
	runs       int           // of every test
	quickRuns  int           // of a quick test
	quickLimit time.Duration // a test is quick if its fastest run took less
	parallel   int           // packages at a time
	packages   []string
}

func main() {
	var o options
	flag.StringVar(&o.pattern, "run", "", "repeat only the tests that match, including long ones")
	flag.IntVar(&o.runs, "count", 5, "how often to run every test")
	flag.IntVar(&o.quickRuns, "quick", 100, "how often to run a quick test")
	flag.DurationVar(&o.quickLimit, "under", 50*time.Millisecond, "a test is quick if its fastest run takes less")
	flag.IntVar(&o.parallel, "p", 3, "how many packages to test at a time")
	flag.Parse()
	o.packages = flag.Args()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, o, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "repeat:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options, out io.Writer) error {
	if o.runs < 1 || o.parallel < 1 {
		return errors.New("-count and -p must be at least 1")
	}
	packages, err := listPackages(ctx, o.packages)
	if err != nil {
		return err
	}
	test2json, err := findTest2JSON(ctx)
	if err != nil {
		return err
	}

	var (
		mu     sync.Mutex // guards out, failed and tests
		failed []string
		tests  int
		group  errgroup.Group
	)
	group.SetLimit(o.parallel)
	for _, p := range packages {
		group.Go(func() error {
			began := time.Now()
			linked, err := link(ctx, p, test2json)
			if err != nil {
				return err
			}
			defer linked.remove()
			results := repeat(ctx, linked, o)
			if ctx.Err() != nil {
				return ctx.Err()
			}

			mu.Lock()
			defer mu.Unlock()
			results.print(out, p.ImportPath, time.Since(began))
			tests += len(results.tests)
			if results.failed() {
				failed = append(failed, p.ImportPath)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	if len(failed) > 0 {
		return fmt.Errorf("tests have failed in %s", strings.Join(failed, ", "))
	}
	if tests == 0 {
		return errors.New("no test has run: check the packages and -run")
	}
	return nil
}
