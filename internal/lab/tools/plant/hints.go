package main

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
)

const hintsFile = "internal/test/sim/testdata/last_found.txt"

const hintsHeader = "# The seed that has last found each planted fault. make planted ARGS=-record writes this file.\n"

// hints has the seed that has last found a fault, by the fault's name. Any change of the product or of the simulation
// may change what a seed does, so a hint only says where the search begins.
type hints map[string]uint64

func readHints(path string) (hints, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	all := hints{}
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		name, number, _ := strings.Cut(line, " ")
		if all[name], err = strconv.ParseUint(number, 10, 64); err != nil {
			return nil, fmt.Errorf("%s: invalid line %q: write the name of a fault, and a seed", path, line)
		}
	}
	return all, nil
}

func (h hints) write(path string) error {
	text := []byte(hintsHeader)
	for _, name := range slices.Sorted(maps.Keys(h)) {
		text = fmt.Appendln(text, name, h[name])
	}
	return os.WriteFile(path, text, 0o600)
}
