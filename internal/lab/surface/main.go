// Command surface compares what the last release offers to programs with what today's code offers.
// .ci/surface drives it.
//
//	surface programs BINARIES SOURCE SCENARIO          prints the surface of a version's programs
//	surface exposed SOURCE PACKAGE...                  prints the internal Go types that these packages expose
//	surface missing OLD NEW                            prints how the surface NEW breaks OLD
//	surface judge OLD_SOURCE SOURCE PART... < BREAKS   fails unless removed.txt and the changelogs cover the breaks
//
// A surface is a list of facts, one per line, such as "client list --limit defaults to 100". A
// later version may add facts, but must keep all. The exception is a line "! SUBJECT needs X": that
// is a demand on callers, and a later version must add none to a SUBJECT that was a fact before.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	lines, err := run(ctx, os.Args[1:], os.Stdin)
	stop()
	for _, line := range lines {
		fmt.Println(line)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "surface:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdin io.Reader) ([]string, error) {
	switch {
	case len(args) == 4 && args[0] == "programs":
		return programFacts(ctx, args[1], args[2], args[3])
	case len(args) > 2 && args[0] == "exposed":
		return exposedTypes(ctx, args[1], args[2:])
	case len(args) == 3 && args[0] == "missing":
		old, err1 := os.ReadFile(args[1])
		now, err2 := os.ReadFile(args[2])
		if err := errors.Join(err1, err2); err != nil {
			return nil, err
		}
		if len(old) == 0 {
			return nil, fmt.Errorf("%s has no facts, so nothing could be missing", args[1])
		}
		return missing(linesOf(old), linesOf(now)), nil
	case len(args) > 3 && args[0] == "judge":
		breaks, err := io.ReadAll(stdin)
		if err != nil {
			return nil, err
		}
		return judge(os.DirFS(args[1]), os.DirFS(args[2]), args[3:], linesOf(breaks))
	}
	return nil, errors.New("wrong arguments: see the package comment")
}

// programFacts returns the sorted surface of the programs in a directory.
func programFacts(ctx context.Context, binaries, source, scenario string) ([]string, error) {
	commands, err := readCommands(ctx, binaries)
	if err != nil {
		return nil, err
	}
	facts, err := documentedMetrics(source)
	if err != nil {
		return nil, err
	}
	for _, c := range commands {
		facts = append(facts, c.facts()...)
	}
	observed, err := play(ctx, binaries, scenario)
	if err != nil {
		return nil, fmt.Errorf("%s with the programs in %s: %w", scenario, binaries, err)
	}
	facts = append(facts, observed...)
	slices.Sort(facts)
	return slices.Compact(facts), nil
}

func linesOf(text []byte) []string {
	return strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' || r == '\r' })
}
