package balancer

import (
	"bytes"
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"

	"reparto/internal/cli"
)

// inDockerfile returns the first group of the pattern, which must match at the beginning of a line.
func inDockerfile(t *testing.T, pattern string) string {
	t.Helper()
	dockerfile, err := os.ReadFile("../../../deploy/Dockerfile")
	match := regexp.MustCompile(`(?m)^` + pattern).FindSubmatch(dockerfile)
	if match == nil {
		t.Fatalf("the Dockerfile has no %s: %v", pattern, err)
	}
	return string(match[1])
}

func TestRun_CommandOfTheImage_NeedsALoginOrAWaiver(t *testing.T) {
	var out bytes.Buffer
	const neverStarts = "--tls-cert=nowhere.pem" // is read after the ports are checked
	args := append([]string{neverStarts, "--tls-key=nowhere.key", "--http-tls"}, imageArguments...)
	code := run(t.Context(), args, strings.NewReader(""), &out, &out)
	if code != cli.Usage || !strings.Contains(out.String(), "--auth") || !strings.Contains(out.String(), "REPARTO_INSECURE=true") {
		t.Errorf("exit code %d: %s", code, &out)
	}
	out.Reset()
	t.Setenv("REPARTO_INSECURE", "true")
	if run(t.Context(), args, strings.NewReader(""), &out, &out); !strings.Contains(out.String(), "nowhere.pem") {
		t.Errorf("with the waiver: %s", &out)
	}
}

func TestInheritedByWorker_CommandOfTheImage_IsRecognised(t *testing.T) {
	var command []string
	if err := json.Unmarshal([]byte(inDockerfile(t, `CMD (.*)`)), &command); err != nil {
		t.Fatal(err)
	}
	current := command[1:]
	t.Setenv(workerPodVariable, "")
	if inheritedByWorker(current) {
		t.Error("the command starts a worker outside a worker's pod")
	}
	t.Setenv(workerPodVariable, "true")
	if !inheritedByWorker(current) || inheritedByWorker(current[2:]) {
		t.Errorf("want a worker for %q alone", current)
	}
}
