package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"reparto/internal/cli"
)

// packaged lists the commands and the servers that have a name in the wheels and the npm packages.
var packaged = []string{mainCommand, workerCommand, "balancer", "outbox"}

const packageSummary = "The programs of the Reparto task balancer: " +
	"reparto, reparto-balancer, reparto-outbox and reparto-worker"

// packager writes the programs as packages for pip and npm. No package has a dependency or an installation script.
type packager struct {
	out     string    // the directory for the packages
	version string    // of the release, such as v1.2.3
	date    time.Time // of the commit, in UTC
}

// write writes a wheel and an npm package for each target, and one npm package with all targets.
func (p packager) write(targets []target) error {
	for _, t := range targets {
		if err := p.writeWheel(t); err != nil {
			return fmt.Errorf("write the wheel for %s/%s: %w", t.goos, t.goarch, err)
		}
		if err := p.writeNPM(t); err != nil {
			return fmt.Errorf("write the npm package for %s/%s: %w", t.goos, t.goarch, err)
		}
	}
	return p.writeNPMForAll(targets)
}

// save writes a file of the release, and prints its name.
func (p packager) save(name string, write func(path string) error) error {
	if err := write(filepath.Join(p.out, name)); err != nil {
		return err
	}
	_, err := fmt.Fprintln(os.Stdout, name)
	return err
}

var versionNumber = regexp.MustCompile(`^v?(?:(?:0|[1-9]\d*)\.){2}(?:0|[1-9]\d*)`)

// packageVersion returns 1.2.3 for the release v1.2.3. A release may have any other name, but pip and npm each
// have a grammar for versions. So any other name gives a development version: a number, devMark and the commit's time.
func (p packager) packageVersion(devMark string) string {
	number := versionNumber.FindString(p.version)
	if number == p.version {
		return strings.TrimPrefix(number, "v")
	}
	if number == "" {
		number = versionNumber.FindString(cli.Development)
	}
	return strings.TrimPrefix(number, "v") + devMark + p.date.Format("20060102150405")
}
