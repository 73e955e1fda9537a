// Plant measures how well the simulation finds faults. It builds the simulation once, with all faults of
// some lists behind switches, and tries seeds with one switched on at a time:
//
//	internal/lab/run plant internal/test/sim/testdata/planted*.txt
//
// Run it in the module's root. The faults reach the compiler as an overlay, so the tree stays as it is.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
)

const simulation = "./internal/test/sim"

// firstSeedWithAllFeatures is above the seeds that never get the simulation's newer features, such as signals.
const firstSeedWithAllFeatures = 1_000_000

type options struct {
	seeds     int // how many new seeds to try with a fault's theme, and again without it
	firstSeed uint64
	only      []string // empty: all faults
	record    bool
	lists     []string
}

func main() {
	var o options
	flag.IntVar(&o.seeds, "seeds", 40, "how many new seeds to try with each fault's theme, and then without it")
	flag.BoolVar(&o.record, "record", false, "write the seeds that have found the faults into "+hintsFile)
	flag.Uint64Var(&o.firstSeed, "from", firstSeedWithAllFeatures, "the first seed")
	only := flag.String("only", "", "try only these faults, separated by commas; an unknown name only builds them all")
	flag.Parse()
	o.only, o.lists = strings.FieldsFunc(*only, func(r rune) bool { return r == ',' }), flag.Args()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, o, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "plant:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options, out io.Writer) error {
	if len(o.lists) == 0 {
		return errors.New("name at least one list of faults")
	}
	lists := make([][]*fault, len(o.lists))
	for i, path := range o.lists {
		var err error
		if lists[i], err = readList(path); err != nil {
			return err
		}
	}
	known, err := readHints(hintsFile)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "plant")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // it is temporary
	program, err := build(ctx, dir, slices.Concat(lists...))
	if err != nil {
		return err
	}
	s := searcher{simulate: simulationAt(program), hints: known, options: o}
	var scores string
	for i, faults := range lists {
		found, tried := s.tryAll(ctx, faults, out)
		scores += fmt.Sprintf("%s: %d of %d faults found\n", filepath.Base(o.lists[i]), found, tried)
	}
	_, err = io.WriteString(out, scores)
	if o.record {
		err = errors.Join(err, known.write(hintsFile))
	}
	return errors.Join(err, ctx.Err())
}

// build returns the path of the simulation's program.
func build(ctx context.Context, dir string, faults []*fault) (string, error) {
	files, err := plant(".", faults)
	if err != nil {
		return "", err
	}
	overlay, err := writeOverlay(ctx, dir, files)
	if err != nil {
		return "", err
	}
	program := filepath.Join(dir, "sim.test")
	compile := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-overlay", overlay,
		"-gcflags=all=-dwarf=false", "-o", program, simulation)
	if output, err := compile.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the simulation with the faults: %w\n%s", err, output)
	}
	return program, nil
}
