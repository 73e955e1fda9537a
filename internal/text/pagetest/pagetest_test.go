package pagetest

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"

	_ "reparto/internal/test/testkit/surroundings"
)

// A verdict is a T that keeps its failure.
type verdict struct{ failure string }

func (*verdict) Helper()             {}
func (v *verdict) Fatal(args ...any) { v.Fatalf("%s", fmt.Sprint(args...)) }
func (v *verdict) Fatalf(format string, args ...any) {
	v.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

const generated = "- one\n- two\n"

func pageWith(part string) string {
	return "Before.\n<!-- keys:worker -->\n" + part + "<!-- /keys -->\nAfter.\n"
}

// compare checks a page in a module of its own, and returns the failure and what the page has afterwards.
func compare(t *testing.T, page string, isRewriting bool) (failure, after string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"go.mod": "module example\n", "page.md": page} {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	defer func(was bool) { *rewrite = was }(*rewrite)
	*rewrite = isRewriting
	var v verdict
	var comparing sync.WaitGroup
	comparing.Go(func() { Compare(&v, "page.md", "keys:worker", generated) })
	comparing.Wait()
	return v.failure, Read(t, "page.md")
}

func TestCompare_CurrentPage_Passes(t *testing.T) {
	if failure, _ := compare(t, pageWith(generated), false); failure != "" {
		t.Error(failure)
	}
}

func TestCompare_StalePage_FailsUnlessRewritten(t *testing.T) {
	for name, part := range map[string]string{
		"empty":        "",
		"first gone":   "- zero\n" + generated,
		"last gone":    generated + "- three\n",
		"last missing": "- one\n",
	} {
		t.Run(name, func(t *testing.T) {
			if failure, after := compare(t, pageWith(part), false); !strings.Contains(failure, "is stale") || after != pageWith(part) {
				t.Errorf("the check said %q, and left %q", failure, after)
			}
			if failure, after := compare(t, pageWith(part), true); failure != "" || after != pageWith(generated) {
				t.Errorf("-rewrite said %q, and wrote %q", failure, after)
			}
		})
	}
}

func TestCompare_MissingMark_FailsAndWritesNothing(t *testing.T) {
	for _, page := range []string{generated, "<!-- keys:worker -->\n" + generated} {
		if failure, after := compare(t, page, true); !strings.Contains(failure, "has no <!-- keys:worker -->") || after != page {
			t.Errorf("-rewrite said %q, and made %q of %q", failure, after, page)
		}
	}
}
