package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"reparto/internal/server"
)

func TestREADME_OutputOfTheDemo_IsWhatItPrints(t *testing.T) {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	shown := regexp.MustCompile("(?s)The demo begins like this.*?```text\n(.+?)```").FindSubmatch(readme)
	if shown == nil {
		t.Fatal("the README does not show how the demo begins")
	}
	out, err := playTurnsAt(t, server.Options{})
	if err != nil || !strings.HasPrefix(out, string(shown[1])) {
		t.Errorf("the README shows:\n%s\nbut the demo prints (error: %v):\n%s", shown[1], err, out)
	}
}
