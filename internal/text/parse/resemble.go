package parse

import (
	"slices"

	"github.com/agnivade/levenshtein"
)

// Resembles reports whether a name is a known one, or a misspelling of one. Use it to decide on a
// refusal: it is stricter than Nearest, which takes "t" or "time" for "TTL" or "Timeout".
func Resembles(name string, known []string) bool {
	name = folded(name)
	return slices.ContainsFunc(known, func(k string) bool {
		k = folded(k)
		const leastForTypo, leastForTwoTypos = 4, 8
		switch shorter := min(len(name), len(k)); {
		case shorter < leastForTypo || len(name) > len(k)+2 || name[0] != k[0]: // "date" is no "state"
			return name == k
		case shorter < leastForTwoTypos:
			return levenshtein.ComputeDistance(name, k) <= 1 || swapped(name, k)
		}
		return levenshtein.ComputeDistance(name, k) <= 2
	})
}

// swapped reports whether a becomes b if two neighbouring letters change places.
func swapped(a, b string) bool {
	for i := 0; len(a) == len(b) && i+1 < len(a); i++ {
		if a[i] != b[i] {
			return a[i] == b[i+1] && a[i+1] == b[i] && a[i+2:] == b[i+2:]
		}
	}
	return false
}
