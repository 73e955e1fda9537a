package manual

import (
	"flag"
	"fmt"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write llms.txt from the manual's index")

const root = "../../../"

var markdownLink = regexp.MustCompile(`\[([^\]]+)\]\(([^)]+)\)`)

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(root + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// firstParagraph returns what follows the title of a page, without the targets of its links. It is empty if the page
// begins with something else.
func firstParagraph(page string) string {
	parts := strings.SplitN(page, "\n\n", 3)
	if len(parts) < 2 || strings.ContainsAny(parts[1][:1], "#|`-<") {
		return ""
	}
	return markdownLink.ReplaceAllString(strings.TrimSpace(parts[1]), "$1")
}

// indexForModels returns the pages of the manual's index in the form of llmstxt.org, each with its first sentence.
func indexForModels(t *testing.T) string {
	readme := readFile(t, "README.md")
	var index strings.Builder
	fmt.Fprintf(&index, "# Reparto\n\n> %s\n\n", firstParagraph(readme))
	index.WriteString("Start with the [README](README.md). The contract is in [proto/](proto/reparto/v1).\n")
	for line := range strings.Lines(readFile(t, "docs/README.md")) {
		if strings.HasPrefix(line, "## ") {
			fmt.Fprintf(&index, "\n%s\n", line)
		}
		if !strings.HasPrefix(line, "- [") {
			continue
		}
		link := markdownLink.FindStringSubmatch(line)
		page := path.Join("docs", link[2])
		fmt.Fprintf(&index, "- [%s](%s)", link[1], page)
		sentence, _, _ := strings.Cut(firstParagraph(readFile(t, page)), ". ")
		sentence = strings.TrimRight(sentence, ".:")
		if sentence != "" {
			index.WriteString(": " + sentence + ".")
		}
		index.WriteString("\n")
	}
	return index.String()
}

func TestIndexForModels_IsThatOfTheManual(t *testing.T) {
	want := indexForModels(t)
	if *rewrite {
		if err := os.WriteFile(root+"llms.txt", []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if readFile(t, "llms.txt") != want {
		t.Error("llms.txt is out of date: run go test -C internal/lab ./manual -run IndexForModels -rewrite")
	}
}
