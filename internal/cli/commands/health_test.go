package commands

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/test/testkit"
)

func TestHealth_EachState_HasItsExitCode(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := startBalancer(t, nil)
	ask := func(args ...string) (int, string) {
		var out bytes.Buffer
		code := Run(context.Background(), append([]string{"health", "--connect-timeout", "3s", "--balancer", b.address}, args...), strings.NewReader(""), &out, &out)
		return code, out.String()
	}
	if code, said := ask(); code != cli.OK || said != "SERVING\n" {
		t.Errorf("exit %d, %q", code, said)
	}
	if code, said := ask("--service", "reparto.v1.TaskService/Enqueue", "--output", "json"); code != cli.OK || said != `{"status":"SERVING"}`+"\n" {
		t.Errorf("exit %d, %q", code, said)
	}
	if code, said := ask("--service", "nobody"); code != cli.Failed {
		t.Errorf("exit %d, %q of a service that there is not", code, said)
	}
	if code, said := ask("--service", "nobody", "--if-process", filepath.Base(os.Args[0])); code != cli.Failed {
		t.Errorf("exit %d, %q although the process runs", code, said)
	}
	b.stop()
	if code, said := ask("--if-process", "no such program"); code != cli.OK && runtime.GOOS == "linux" {
		t.Errorf("exit %d, %q without the process", code, said)
	}
	if code, said := ask(); code != cli.NoConnection {
		t.Errorf("exit %d, %q of nobody", code, said)
	}
}

func TestStartsServer_EachWayToStartABalancer_IsRecognized(t *testing.T) {
	for line, want := range map[string]bool{
		"reparto balancer --insecure":         true,
		"/usr/local/bin/client balancer":      true,
		"/usr/local/bin/reparto-balancer":     true,
		"reparto-balancer-0.13":               true,
		"reparto-0.13 balancer":               true,
		"balancer":                            true,
		"ping balancer":                       false,
		"reparto":                             false,
		"reparto outbox":                      false,
		"reparto-worker --balancer balancer":  false,
		"client health --if-process balancer": false,
		"sh -c reparto-balancer":              false,
		"":                                    false,
	} {
		for _, name := range []string{"balancer", "reparto-balancer"} {
			if got := startsServer(strings.Split(line, " "), name); got != want {
				t.Errorf("%q as %s: got %v", line, name, got)
			}
		}
	}
}
