package manual

import (
	"regexp"
	"strings"
	"testing"
)

// The tests of the Python SDK run these examples.
func TestStepsGuide_EachHandler_IsThatOfItsExample(t *testing.T) {
	quoted := regexp.MustCompile("(?s)```python\n(.*?)```.*?(sdk/python/examples/steps/\\w+\\.py)").FindAllStringSubmatch(readFile(t, "docs/guides/steps.md")+readFile(t, "docs/guides/signals.md"), -1)
	if len(quoted) == 0 {
		t.Error("the guide quotes no example")
	}
	for _, q := range quoted {
		if !strings.Contains(readFile(t, q[2]), q[1]) {
			t.Errorf("%s lacks this code of the guide:\n%s", q[2], q[1])
		}
	}
}
