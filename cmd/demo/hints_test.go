package main

import (
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

// startDemo runs the demo on free ports, and waits until it has printed the commands to try next.
func startDemo(t *testing.T, path string) ports {
	t.Helper()
	const free = "127.0.0.1:0"
	demo := testkit.Start(t, exec.CommandContext(t.Context(), path,
		"--grpc", free, "--http", free, "--legacy-clients", free, "--legacy-workers", free))
	demo.WaitLine("Ctrl-C ends")
	open := ports{
		grpc: demo.WaitLine(`(\S+) for gRPC`)[1],
		http: demo.WaitLine(`http://(\S+) for curl`)[1],
		text: demo.WaitLine(`(\S+) for text clients`)[1],
	}
	if !strings.HasSuffix(demo.Stdout(), open.hints(runtime.GOOS)) {
		t.Error("the demo has not printed the hints for this system")
	}
	return open
}

func TestHints_InTheirShell_GiveResults(t *testing.T) {
	testkit.Long(t)
	testkit.Unix(t, "sh")
	for _, tool := range []string{"curl", "grpcurl", "nc", "rev"} {
		testkit.Program(t, tool)
	}
	t.Setenv("POWERSHELL_TELEMETRY_OPTOUT", "1")
	binaries := testkit.Binaries{Programs: []string{"client", "demo", "worker"}}
	t.Cleanup(binaries.Remove)
	open := startDemo(t, binaries.Path(t, "demo"))
	built := strings.NewReplacer("curl.exe", "curl", "100000", "100",
		"go run ./cmd/client", binaries.Path(t, "client"), "go run ./cmd/worker", binaries.Path(t, "worker"))
	results := regexp.MustCompile(`(?s)^15\s*RESULT\|t1\|15\n.*"text": "15".*Ana.*\n15\n100\n$`)

	for shell, goos := range map[string]string{"sh": runtime.GOOS, "pwsh": "windows"} {
		t.Run(shell, func(t *testing.T) {
			enter := func(commands string) *testkit.Process {
				return testkit.Start(t, exec.CommandContext(t.Context(), testkit.Program(t, shell), "-c", commands))
			}
			blocks := regexp.MustCompile(`(?m)(^  .*\n)+`).FindAllString(built.Replace(open.hints(goos)), -1)
			calls := enter(blocks[0])
			if calls.Exit() != 0 || !results.MatchString(calls.Stdout()) {
				t.Errorf("the calls have failed, or their output does not match %s", results)
			}
			worker, submit, _ := strings.Cut(blocks[1], "\n")
			enter(worker).WaitLine("registered")
			task := enter(submit)
			if task.Exit() != 0 || strings.TrimSpace(task.Stdout()) == "" {
				t.Error("the worker's command has given no result")
			}
		})
	}
}

func TestHints_EachSystem_BeginWithCurl(t *testing.T) {
	open := ports{grpc: "127.0.0.1:9090", http: "127.0.0.1:8080", text: "127.0.0.1:8888"}
	for _, goos := range []string{"linux", "darwin", "windows"} {
		_, commands, _ := strings.Cut(open.hints(goos), ":\n")
		if !strings.HasPrefix(commands, "  curl") {
			t.Errorf("%s:\n%s", goos, commands)
		}
	}
}
