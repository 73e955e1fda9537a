//go:build unix

package manual

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"testing"

	"reparto/internal/test/testkit"
)

// A guide is a page, or a part of one, whose code TestGuides runs. docs/internals/testing.md says how to write one.
type guide struct {
	// page is a path. If the code below a heading is a program of its own, a second guide adds "#" and that heading's
	// anchor to the path. The first guide then ends at that heading.
	page string
	// own names the functions that stand for the reader's code, each with the Go type of its result if it has one:
	// "deliver", "price int".
	own []string
	// check runs once for each language of the page, with an empty balancer.
	check func(e *example)
}

// inTurn joins the checks of a page's sections. They share one balancer.
func inTurn(checks ...func(e *example)) func(e *example) {
	return func(e *example) {
		for _, check := range checks {
			check(e)
		}
	}
}

var guides = slices.Concat(callGuides, jobGuides, limitGuides, queueSizeGuides, workflowGuides)

// testedElsewhere names the test of each page whose code needs more than a balancer, such as a framework.
var testedElsewhere = map[string]string{
	"docs/guides/agents.md":   "sdk/python/tests/adapters/test_openai_agents.py",
	"docs/guides/amqp.md":     "internal/program/amqp/main_test.go",
	"docs/guides/asynq.md":    "internal/server/embedded/asynq_test.go",
	"docs/guides/bullmq.md":   "sdk/typescript/frameworks/guides.mjs",
	"docs/guides/celery.md":   "sdk/python/tests/frameworks/test_guides.py",
	"docs/guides/chat.md":     "sdk/typescript/test/chat-transport.test.ts",
	"docs/guides/django.md":   "sdk/python/tests/frameworks/test_guides.py",
	"docs/guides/embedded.md": "internal/server/embedded/manual_test.go",
	"docs/guides/http.md":     "sdk/typescript/test/chat-oracle.test.mjs",
	"docs/guides/recipes.md":  "sdk/typescript/frameworks/guides.mjs",
	"docs/guides/river.md":    "repartotest/guide_test.go",

	"docs/guides/http-servers.md":  "internal/lab/llama/llama_test.go",
	"docs/guides/text-protocol.md": "sdk/python/tests/test_examples.py",
	"docs/start/installing.md":     ".ci/install",
	"docs/start/plain-grpc.md":     "internal/lab/interop/quickstart_test.go",
}

var binaries = testkit.Binaries{Programs: []string{"client"}}

func TestMain(m *testing.M) {
	defer binaries.Remove()
	testkit.Overlap(len(builders))
	m.Run()
}

func TestGuides(t *testing.T) {
	testkit.Long(t)
	binaries.Path(t, "client") // builds it before the time of a check runs
	for language, build := range builders {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			var pages []source
			for _, g := range guides {
				if s := g.source(t, language); s.all() != "" {
					pages = append(pages, s)
				}
			}
			r := startRunner(t, language, build(t, t.TempDir(), pages))
			for _, s := range pages {
				t.Run(s.name(), func(t *testing.T) {
					e := r.open(t, s)
					s.check(e)
					e.demandAllHasRun()
				})
			}
		})
	}
}

func TestPages_WithCode_HaveATest(t *testing.T) {
	code := regexp.MustCompile("(?m)^```(go|python|ts|tsx|js)$")
	for _, pattern := range []string{"docs/start/*.md", "docs/guides/*.md"} {
		pages, err := fs.Glob(os.DirFS(root), pattern)
		noError(t, err)
		for _, page := range pages {
			isGuide := slices.ContainsFunc(guides, func(g guide) bool { return g.page == page })
			isTested := isGuide || testedElsewhere[page] != ""
			if !isTested && code.MatchString(readFile(t, page)) {
				t.Errorf("no test runs the code of %s: add the page to guides or to testedElsewhere", page)
			}
		}
	}
	for page, test := range testedElsewhere {
		if _, err := os.Stat(root + test); err != nil {
			t.Errorf("the test of %s: %v", page, err)
		}
	}
}
