package main

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func Example() {
	main()
	// Output:
	// 2 words
	// Hello, Ana
}

func TestREADME_GoBlock_IsPartOfThisProgram(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	readme := read("../../../README.md")
	block := regexp.MustCompile("(?s)```go\n(.+?)```").FindStringSubmatch(readme)
	if block == nil || !strings.Contains(read("main.go"), "\n"+block[1]) {
		t.Error("the README's block of Go is not an excerpt of main.go: copy it from there")
	}
	if !strings.Contains(readme, "`go run ./docs/examples/hello`") {
		t.Error("the README lacks the command that runs this program")
	}
}
