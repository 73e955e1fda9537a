package main

import (
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"testing"
)

func TestInheritedByWorker_CommandOfThisOrAnOlderImage_IsRecognised(t *testing.T) {
	dockerfile, err := os.ReadFile("../../deploy/Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	var command []string
	if err := json.Unmarshal(regexp.MustCompile(`(?m)^CMD (.*)`).FindSubmatch(dockerfile)[1], &command); err != nil {
		t.Fatal(err)
	}
	current, older := command[1:], slices.Clone(command[1:])
	older[slices.Index(older, "--default-store")] = "--store"
	t.Setenv(workerPodVariable, "")
	if inheritedByWorker(current) {
		t.Error("the command starts a worker outside a worker's pod")
	}
	t.Setenv(workerPodVariable, "true")
	if !inheritedByWorker(current) || !inheritedByWorker(older) || inheritedByWorker(current[2:]) {
		t.Errorf("want a worker for %q and %q alone", current, older)
	}
}
