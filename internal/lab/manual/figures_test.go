package manual

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// homes has figures that many subjects touch, each with the one page that may state it. Other pages link to that page.
var homes = map[string]string{
	`\b3 MiB`:                     "docs/guides/payloads.md",
	`\b5 GiB`:                     "docs/guides/payloads.md",
	`\b(8|eight) hours`:           "docs/guides/retries.md",
	`\b(7|seven) days`:            "docs/guides/timeouts.md",
	`\b25 seconds`:                "docs/guides/graceful-shutdown.md",
	`five tasks in a row`:         "docs/guides/balancing.md",
	`10,000 (names|steps)`:        "docs/guides/workflows.md",
	`5,000 signals`:               "docs/guides/signals.md",
	`first 100,000 waiting tasks`: "docs/operate/sizing.md",
}

// writtenPages returns the pages for users, without the appendix, whose text the programs generate.
func writtenPages(t *testing.T) []string {
	pages := []string{"docs/reference/promises.md", "docs/reference/sdks.md"}
	for _, part := range []string{"start", "guides", "operate"} {
		found, err := fs.Glob(os.DirFS(root), "docs/"+part+"/*.md")
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, found...)
	}
	return pages
}

func TestFigures_OfCommonLimits_StandOnOnePage(t *testing.T) {
	for figure, home := range homes {
		states := regexp.MustCompile(figure).MatchString
		pages := slices.DeleteFunc(writtenPages(t), func(page string) bool { return !states(readFile(t, page)) })
		if strings.Join(pages, " ") != home {
			t.Errorf("%q stands on %v: state it only on %s, and link to that page", figure, pages, home)
		}
	}
}
