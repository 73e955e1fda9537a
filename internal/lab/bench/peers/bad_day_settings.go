package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// The benchmark runs the block of sh below this heading, so that the manual's advice is what it measures.
const (
	settingsPage    = "docs/guides/calls.md"
	settingsHeading = "## Recommended settings"
)

// poolFunction is the function of that page.
const poolFunction = "embed"

// poolSettings is how an operator has configured Reparto.
type poolSettings struct {
	balancerFlags []string
	commands      [][]string // the arguments of each run of the program reparto
}

// settingsSource returns the settings of a column.
type settingsSource func() (poolSettings, error)

func defaultSettings() (poolSettings, error) { return poolSettings{}, nil }

func recommendedSettings() (poolSettings, error) {
	page, err := os.ReadFile(filepath.Join(top(), settingsPage))
	if err != nil {
		return poolSettings{}, err
	}
	settings, err := parseSettings(string(page))
	if err != nil {
		return poolSettings{}, fmt.Errorf("%s: %w", settingsPage, err)
	}
	return settings, nil
}

// limitsCommand is how each command begins.
var limitsCommand = []string{"functions", "limits", poolFunction}

// withLimits adds a command that changes some limits of poolFunction.
func withLimits(base settingsSource, flags ...string) settingsSource {
	return func() (poolSettings, error) {
		settings, err := base()
		settings.commands = append(settings.commands, slices.Concat(limitsCommand, flags))
		return settings, err
	}
}

// plainLine matches words that a shell passes on as they are.
var plainLine = regexp.MustCompile(`^[\w =.:/-]+$`)

// parseSettings reads a line that starts the balancer, and then lines that set the limits of poolFunction. It refuses
// all else, which the benchmark would not run as a reader's shell does.
func parseSettings(page string) (poolSettings, error) {
	_, section, _ := strings.Cut(page, "\n"+settingsHeading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	_, block, _ := strings.Cut(section, "```sh\n")
	block, rest, isClosed := strings.Cut(block, "\n```")
	if !isClosed || strings.Contains(rest, "```") {
		return poolSettings{}, errors.New("want exactly one block of sh below " + settingsHeading)
	}
	lines := strings.Split(block, "\n")
	start := strings.TrimSuffix(lines[0], " &")
	flags, startsBalancer := strings.CutPrefix(start, "reparto-balancer ")
	if !startsBalancer || !plainLine.MatchString(start) {
		return poolSettings{}, fmt.Errorf("invalid first line %q: want reparto-balancer and plain flags", lines[0])
	}
	settings := poolSettings{balancerFlags: strings.Fields(flags)}
	prefix := "reparto " + strings.Join(limitsCommand, " ") + " "
	for _, line := range lines[1:] {
		if !strings.HasPrefix(line, prefix) || !plainLine.MatchString(line) {
			return poolSettings{}, fmt.Errorf("invalid line %q: want %sand plain flags", line, prefix)
		}
		settings.commands = append(settings.commands, strings.Fields(line)[1:])
	}
	return settings, nil
}
