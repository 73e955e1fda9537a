package repartotest_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestGuide_EachBlockOfCode_IsInATest(t *testing.T) {
	read := func(name string) string {
		content, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return strings.ReplaceAll(string(content), "\t", "")
	}
	source := read("guide_jobs_test.go") + read("../internal/server/embedded/asynq_test.go")
	guides := read("../docs/guides/river.md") + read("../docs/guides/asynq.md")
	blocks := regexp.MustCompile("(?s)```go(\n.*?)```").FindAllStringSubmatch(guides, -1)
	if len(blocks) == 0 {
		t.Error("the guide has no code")
	}
	for _, block := range blocks {
		isProgram, isRivers := strings.HasPrefix(block[1], "\npackage main"), strings.Contains(block[1], "river.")
		if !isProgram && !isRivers && !strings.Contains(source, block[1]) {
			t.Errorf("the guide has code that no test has:%s", block[1])
		}
	}
}
