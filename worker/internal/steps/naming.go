package steps

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"reparto/worker/internal/failure"
	"reparto/worker/internal/standin"
)

// naming says which failures an error names. The lists are in the order in which the failures were received.
type naming struct {
	// among are those that the function with this error has got.
	among []*received
	named []*received
	// alike have an error or a text in common, and the error has that less often than they do. So it names some of
	// them, but doesn't tell which.
	alike []*received
	// byText means that the error only quotes them, which may be by accident.
	byText bool
}

func (n naming) possible() []*received { return slices.Concat(n.named, n.alike) }

// namedBy is findNamed without the failures that the function did not get itself.
func namedBy(err error, among []*received) naming {
	n := findNamed(err, slices.DeleteFunc(slices.Clone(among), func(f *received) bool { return f.enclosed }))
	n.among = among
	return n
}

// findNamed returns the nearest failures that err is, wraps or joins. If there are none, it returns those whose whole
// text it has, as after fmt.Errorf with %v.
func findNamed(err error, among []*received) naming {
	if err == nil || len(among) == 0 {
		return naming{}
	}
	if counts := wrapped(err, among); len(counts) > 0 {
		return tellApart(among, counts, func(f *received) any { return f.key })
	}
	n := tellApart(among, quoted(standin.Text(err), among), func(f *received) any { return f.text })
	n.byText = true
	return n
}

// tellApart sorts out the failures whose marks an error has so many times. Those of one name count as one.
func tellApart(among []*received, counts map[any]int, markOf func(*received) any) (n naming) {
	names := map[any]map[string]bool{}
	for mark := range counts {
		names[mark] = map[string]bool{}
	}
	found := slices.DeleteFunc(slices.Clone(among), func(f *received) bool { return counts[markOf(f)] == 0 })
	for _, f := range found {
		names[markOf(f)][f.name] = true
	}
	for _, f := range found {
		if mark := markOf(f); counts[mark] >= len(names[mark]) {
			n.named = append(n.named, f)
		} else {
			n.alike = append(n.alike, f)
		}
	}
	return n
}

// keyOf returns the identity of an error.
func keyOf(err error) any {
	if err == nil || reflect.ValueOf(err).Comparable() {
		return err
	}
	return [2]any{reflect.TypeOf(err), standin.Text(err)}
}

// wrapped counts the keys of failures in the tree of err.
func wrapped(err error, among []*received) map[any]int {
	keys, counts := map[any]bool{}, map[any]int{}
	for _, f := range among {
		keys[f.key] = true
	}
	for next := []error{failure.Finite(err)}; len(next) > 0; {
		if key := keyOf(next[0]); keys[key] {
			counts[key]++
		} else {
			next = append(next, failure.Causes(next[0])...)
		}
		next = next[1:]
	}
	return counts
}

// quoted counts the texts of failures in a message. Each stretch of it counts once, for the longest text.
func quoted(message string, among []*received) map[any]int {
	texts, counts := map[string]bool{}, map[any]int{}
	for _, f := range among {
		texts[f.text] = true
	}
	delete(texts, "")
	used := make([]bool, len(message))
	for _, text := range slices.SortedFunc(maps.Keys(texts), func(a, b string) int { return len(b) - len(a) }) {
		for end := 0; ; {
			at := strings.Index(message[end:], text)
			if at < 0 {
				break
			}
			start := end + at
			end = start + len(text)
			if !used[start] && !used[end-1] && !splitsWord(message, start) && !splitsWord(message, end) {
				counts[text]++
				copy(used[start:], slices.Repeat([]bool{true}, len(text)))
			}
		}
	}
	return counts
}

// splitsWord reports whether a position is inside a word or a number: "item 12" does not quote "item 1".
func splitsWord(text string, at int) bool {
	before, _ := utf8.DecodeLastRuneInString(text[:at])
	after, _ := utf8.DecodeRuneInString(text[at:])
	return unicode.In(before, unicode.Letter, unicode.Digit) && unicode.In(after, unicode.Letter, unicode.Digit)
}
