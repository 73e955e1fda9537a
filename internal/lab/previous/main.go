// Command previous helps .ci/previous to run the SDK tests of the last release against today's SDKs.
//
//	previous prune PACKAGE...           removes what does not compile from the tests of Go packages
//	previous judge LIST REPORT...       fails unless the list names exactly the tests that have not passed
//	previous judge-some LIST REPORT...  likewise, for reports of only some tests
//
// A report is the output of "go test -json", or a JUnit file that ends in .xml. The output of prune is a report too.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
)

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdout io.Writer) error {
	if len(args) > 1 && args[0] == "prune" {
		return prune(ctx, args[1:], stdout)
	}
	if len(args) < 3 || args[0] != "judge" && args[0] != "judge-some" {
		return errors.New("wrong arguments: see the package comment")
	}
	known, err := readList(args[1])
	if err != nil {
		return err
	}
	tests := results{}
	for _, report := range args[2:] {
		if err := tests.read(report); err != nil {
			return fmt.Errorf("read %s: %w", report, err)
		}
	}
	problems := known.surprises(tests)
	if args[0] == "judge" {
		problems = append(problems, known.gaps(tests)...)
	}
	_, err = fmt.Fprintf(stdout, "%s: %d of %d tests pass\n", args[1], tests.passed(), len(tests))
	return errors.Join(append(problems, err)...)
}
