package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A check is one question that is asked about a promise. Each case that it meets is either judged, or
// excused by a fault or an action that the promise allows for.
type check struct {
	promise  promise
	question string
}

// allChecks has the results of newCheck, in no particular order.
var allChecks []*check

func newCheck(p promise, question string) *check {
	c := &check{p, question}
	allChecks = append(allChecks, c)
	return c
}

func (c *check) String() string { return string(c.promise) + ": " + c.question }

// A tally counts the cases of the checks, in one world or in many.
type tally map[*check]cases

type cases struct{ judged, excused int }

// judges counts a case of a check, and reports whether the check must judge it. A case that could not have
// failed is not judged, so excused must not depend on whether the promise was broken.
func (f *findings) judges(c *check, excused bool) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := f.tally[c]
	if excused {
		n.excused++
	} else {
		n.judged++
	}
	f.tally[c] = n
	return !excused
}

func (t tally) add(o tally) {
	for c, n := range o {
		t[c] = cases{t[c].judged + n.judged, t[c].excused + n.excused}
	}
}

// leastJudged is how many cases each check must judge in a list of fixed seeds.
const leastJudged = 3

// blind describes the checks that have judged too few cases, or excused most of them.
func (t tally) blind() (found []string) {
	for _, c := range sortedChecks() {
		if n := t[c]; n.judged < leastJudged || n.judged < n.excused {
			found = append(found, fmt.Sprintf("the check %q has judged %d cases, and excused %d", c, n.judged, n.excused))
		}
	}
	return found
}

func (t tally) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%9s %9s\n", "judged", "excused")
	for _, c := range sortedChecks() {
		fmt.Fprintf(&text, "%9d %9d %v\n", t[c].judged, t[c].excused, c)
	}
	return text.String()
}

// sortedChecks returns all checks by the numbers of their promises.
func sortedChecks() []*check {
	number := func(c *check) (n int) {
		_, _ = fmt.Sscan(string(c.promise), &n) // 0 if it has none
		return n
	}
	return slices.SortedFunc(slices.Values(allChecks), func(a, b *check) int {
		return cmp.Or(number(a)-number(b), strings.Compare(a.String(), b.String()))
	})
}
