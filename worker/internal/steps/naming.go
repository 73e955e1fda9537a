package steps

import (
	"reflect"
	"slices"

	"reparto/worker/internal/failure"
	"reparto/worker/internal/standin"
)

// naming says which failures an error names. The lists are in the order in which the failures were received.
type naming struct {
	// among are those that the function with this error has got.
	among []*received
	named []*received
	// alike have an error in common, and the error has that less often than they do. So it names some of
	// them, but doesn't tell which.
	alike []*received
}

func (n naming) possible() []*received { return slices.Concat(n.named, n.alike) }

// namedBy is findNamed without the failures that the function did not get itself.
func namedBy(err error, among []*received) naming {
	n := findNamed(err, slices.DeleteFunc(slices.Clone(among), func(f *received) bool { return f.enclosed }))
	n.among = among
	return n
}

// findNamed returns the nearest failures that err is, wraps or joins. Those of one name count as one.
func findNamed(err error, among []*received) (n naming) {
	if err == nil || len(among) == 0 {
		return naming{}
	}
	counts := wrapped(err, among)
	names := map[any]map[string]bool{}
	for key := range counts {
		names[key] = map[string]bool{}
	}
	found := slices.DeleteFunc(slices.Clone(among), func(f *received) bool { return counts[f.key] == 0 })
	for _, f := range found {
		names[f.key][f.name] = true
	}
	for _, f := range found {
		if counts[f.key] >= len(names[f.key]) {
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
