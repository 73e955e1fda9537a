package main

import (
	"encoding/json"
	"os"
	"regexp"
	"testing"
)

// inDockerfile returns the first group of the pattern, which must match at the beginning of a line.
func inDockerfile(t *testing.T, pattern string) string {
	t.Helper()
	dockerfile, err := os.ReadFile("../../deploy/Dockerfile")
	match := regexp.MustCompile(`(?m)^` + pattern).FindSubmatch(dockerfile)
	if match == nil {
		t.Fatalf("the Dockerfile has no %s: %v", pattern, err)
	}
	return string(match[1])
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
