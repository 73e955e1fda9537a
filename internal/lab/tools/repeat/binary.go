package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"
)

// goPackage has fields of "go list".
type goPackage struct {
	ImportPath, Dir           string
	TestGoFiles, XTestGoFiles []string
}

// listPackages returns the packages that match the patterns and have tests.
func listPackages(ctx context.Context, patterns []string) ([]goPackage, error) {
	var complaints bytes.Buffer
	list := exec.CommandContext(ctx, "go", append([]string{"list", "-find", "-json"}, patterns...)...)
	list.Stderr = &complaints
	output, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("list the packages: %w\n%s", err, &complaints)
	}
	var packages []goPackage
	for decoder := json.NewDecoder(bytes.NewReader(output)); decoder.More(); {
		var p goPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, fmt.Errorf("read the list of packages: %w", err)
		}
		if len(p.TestGoFiles)+len(p.XTestGoFiles) > 0 {
			packages = append(packages, p)
		}
	}
	return packages, nil
}

// A binary is the linked tests of a package, in a temporary directory of its own.
type binary struct {
	path      string
	source    goPackage
	test2json string // the path of the tool that turns the tests' output into events
}

// findTest2JSON returns the path of that tool. Starting it through the go command would cost more than most rounds.
func findTest2JSON(ctx context.Context) (string, error) {
	path, err := exec.CommandContext(ctx, "go", "tool", "-n", "test2json").Output()
	if err != nil {
		return "", fmt.Errorf("find test2json: %w", err)
	}
	return strings.TrimSpace(string(path)), nil
}

func link(ctx context.Context, p goPackage, test2json string) (binary, error) {
	dir, err := os.MkdirTemp("", "repeat")
	if err != nil {
		return binary{}, err
	}
	b := binary{path: filepath.Join(dir, filepath.Base(p.Dir)+".test"), source: p, test2json: test2json}
	build := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-o", b.path, p.ImportPath)
	if output, err := build.CombinedOutput(); err != nil {
		b.remove()
		return binary{}, fmt.Errorf("link the tests of %s: %w\n%s", p.ImportPath, err, output)
	}
	return b, nil
}

func (b binary) remove() {
	_ = os.RemoveAll(filepath.Dir(b.path)) // it is temporary
}

// An outcome is what one round has shown.
type outcome struct {
	command string // repeats the round in a shell
	events  []event
	err     error // nil if the process has succeeded
}

// An event is a line of "go tool test2json".
type event struct {
	Action, Test, Output string
	Elapsed              float64 // in seconds
}

func (b binary) run(ctx context.Context, r round) outcome {
	if r.busy {
		stop := keepProcessorBusy(ctx)
		defer stop()
	}
	// Unlike -cpu, the variable also sets how many tests run in parallel, as a machine of that size would.
	processors := "GOMAXPROCS=" + strconv.Itoa(r.processors)
	arguments := []string{"-t", b.path, "-test.v=test2json", "-test.paniconexit0", "-test.timeout=20m"}
	tests := exec.CommandContext(ctx, b.test2json, append(arguments, r.arguments()...)...)
	tests.Dir = b.source.Dir
	tests.Env = append(tests.Environ(), processors)
	tests.WaitDelay = time.Second // after an interrupt, a program that a test has started may still hold the output
	output, err := tests.Output()

	result := outcome{
		command: fmt.Sprintf("%s go test -C internal/lab %s '%s'", processors, b.source.ImportPath, strings.Join(r.arguments(), "' '")),
		err:     err,
	}
	for line := range bytes.Lines(output) {
		var e event
		if err := json.Unmarshal(line, &e); err != nil {
			e = event{Action: "output", Output: string(line)}
		}
		result.events = append(result.events, e)
	}
	return result
}

func keepProcessorBusy(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var loop sync.WaitGroup
	loop.Go(func() {
		for ctx.Err() == nil {
		}
	})
	return func() {
		cancel()
		loop.Wait()
	}
}
