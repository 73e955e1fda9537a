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

// The versions of conda-forge's packages. drivers/package.json pins the rest.
const (
	temporalCLI = "1.7.0"
	condaPrefix = "temporal-" + temporalCLI

	traefikVersion = "3.7"
	traefikPrefix  = "traefik-" + traefikVersion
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

// traefikProgram prefers a Traefik on the path.
func traefikProgram() string {
	if installed("traefik") {
		return "traefik"
	}
	return cached(traefikPrefix, "bin", "traefik")
}

// installTraefik returns no command if Traefik is installed.
func installTraefik() [][]string {
	if installed(traefikProgram()) {
		return nil
	}
	return [][]string{{"micromamba", "create", "-y", "-p", cached(traefikPrefix), "-c", "conda-forge", "traefik=" + traefikVersion}}
}

func restateProgram() string {
	arch := strings.Replace(runtime.GOARCH, "amd64", "x64", 1)
	return cached("drivers", "node_modules", "@restatedev", "restate-server-linux-"+arch, "bin", "restate-server")
}

const natsModule = "github.com/nats-io/nats-server/v2"

func installed(program string) bool {
	_, err := exec.LookPath(program)
	return err == nil
}

func buildBalancer() []string {
	return []string{"go", "build", "-C", top(), "-o", cached("balancer"), "./cmd/balancer"}
}

func buildWorker() []string {
	return []string{"go", "build", "-C", top(), "-o", cached("worker"), "./cmd/worker"}
}

func buildClient() []string {
	return []string{"go", "build", "-C", top(), "-o", cached("client"), "./cmd/client"}
}

func buildNATS() []string {
	return []string{"go", "build", "-o", cached("nats-server"), natsModule}
}

// ownBuilds returns the commands that build all that the tables need. It returns nil if one of them needs a system
// that prepare installs.
func ownBuilds(tables []table) (builds [][]string) {
	for _, t := range tables {
		switch t.name {
		case "inside":
			builds = append(builds, buildApplications())
		case "bad-day":
			builds = append(builds, buildBalancer(), buildClient())
		case "unary":
			builds = append(builds, buildBalancer(), buildWorker())
			builds = append(builds, installTraefik()...)
		case "streams", "requests", "messages":
			builds = append(builds, buildBalancer(), buildWorker())
		default:
			return nil
		}
	}
	return builds
}

func buildApplications() []string {
	return []string{"go", "build", "-o", cached("applications") + "/", "./application/..."}
}

// prepare builds the programs and the SDK, and installs the drivers and what they lack into the cache.
func prepare(ctx context.Context, withDebian bool) error {
	commands := [][]string{
		buildApplications(), buildBalancer(), buildWorker(), buildClient(), buildNATS(),
		{"cp", "-R", filepath.Join(here(), "drivers"), cached()},
		{"npm", "install", "--prefix", cached("drivers"), "--no-audit", "--no-fund"},
	}
	if installed(filepath.Join(typeScriptSDK(), "node_modules", ".bin", "tsc")) {
		commands = append(commands, []string{"npm", "run", "--prefix", typeScriptSDK(), "prepare"})
	} else {
		commands = append(commands, []string{"npm", "ci", "--prefix", typeScriptSDK(), "--no-audit", "--no-fund"})
	}
	if !installed(condaProgram("temporal")) {
		commands = append(commands, []string{
			"micromamba", "create", "-y", "-p", cached(condaPrefix), "-c", "conda-forge", "temporalio-cli=" + temporalCLI,
		})
	}
	if !installed(modernPython()) {
		commands = append(commands, installModernPython())
	}
	commands = append(commands, installTraefik()...)
	if withDebian {
		commands = append(commands, []string{
			"apt-get", "install", "-y", "--no-install-recommends", "--no-upgrade", "haproxy", "nginx",
			"gearman-job-server", "postgresql", "redis-server", "python3-celery", "python3-redis", "python3-grpcio", "python3-protobuf",
		})
	}
	return runAll(ctx, commands)
}

func runAll(ctx context.Context, commands [][]string) error {
	for _, c := range commands {
		if out, err := exec.CommandContext(ctx, c[0], c[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", strings.Join(c, " "), err, out)
		}
	}
	return nil
}
