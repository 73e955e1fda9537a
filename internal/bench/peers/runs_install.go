package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
)

// The versions of conda-forge's packages. drivers/runs/package.json pins the rest.
const (
	temporalCLI = "1.7.0"
	nodeJS      = "26" // Restate's SDK fails on 20
	condaPrefix = "temporal-" + temporalCLI + "-node-" + nodeJS
)

// cached returns a path in the directory for the programs that the benchmark installs.
func cached(elements ...string) string {
	dir, err := os.UserCacheDir()
	if err != nil {
		dir = os.TempDir()
	}
	return filepath.Join(dir, "reparto-peers", filepath.Join(elements...))
}

func typeScriptSDK() string { return filepath.Join(top(), "sdk", "typescript") }

func condaProgram(name string) string { return cached(condaPrefix, "bin", name) }

func restateProgram() string {
	arch := strings.Replace(runtime.GOARCH, "amd64", "x64", 1)
	return cached("runs", "node_modules", "@restatedev", "restate-server-linux-"+arch, "bin", "restate-server")
}

// prepareEngines builds the SDK, and installs the drivers and what they lack into the cache.
func prepareEngines(ctx context.Context) error {
	commands := [][]string{
		{"mkdir", "-p", cached()},
		{"cp", "-R", filepath.Join(here(), "drivers", "runs"), cached()},
		{"npm", "install", "--prefix", cached("runs"), "--no-audit", "--no-fund"},
	}
	if installed(filepath.Join(typeScriptSDK(), "node_modules", ".bin", "tsc")) {
		commands = append(commands, []string{"npm", "run", "--prefix", typeScriptSDK(), "prepare"})
	} else {
		commands = append(commands, []string{"npm", "ci", "--prefix", typeScriptSDK(), "--no-audit", "--no-fund"})
	}
	if !installed(condaProgram("temporal")) {
		commands = append(commands, []string{"micromamba", "create", "-y", "-p", cached(condaPrefix), "-c", "conda-forge", "temporalio-cli=" + temporalCLI, "nodejs=" + nodeJS})
	}
	for _, c := range commands {
		if out, err := exec.CommandContext(ctx, c[0], c[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", strings.Join(c, " "), err, out)
		}
	}
	return nil
}

func engineVersions() string {
	of := func(name string) string {
		return orUnknown(output("node", "-p", "require(process.argv[1]).version", cached("runs", "node_modules", name, "package.json")))
	}
	return fmt.Sprintf("Node %s, PostgreSQL %s, DBOS %s, Restate %s, Temporal's CLI %s", output(condaProgram("node"), "--version"),
		orUnknown(postgresVersion()), of("@dbos-inc/dbos-sdk"), of("@restatedev/restate-server"), temporalCLI)
}
