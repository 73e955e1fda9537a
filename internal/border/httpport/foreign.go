package httpport

import (
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/agnivade/levenshtein"

	"reparto/internal/api"
)

var separators = strings.NewReplacer("-", "", "_", "")

// resembles reports whether an unknown query parameter was probably meant as one of ours. It is
// stricter than parse.Nearest, which takes "t" or "time" for "TTL" or "Timeout": a false match
// here refuses a correct request.
func resembles(name string, ours []string) bool {
	name = separators.Replace(strings.ToLower(name))
	return strings.HasPrefix(name, "reparto") || slices.ContainsFunc(ours, func(option string) bool {
		option = separators.Replace(strings.ToLower(option))
		const leastForTypo, leastForTwoTypos = 4, 8
		switch shorter := min(len(name), len(option)); {
		case shorter < leastForTypo || len(name) > len(option)+2 || name[0] != option[0]: // "date" is no "state"
			return name == option
		case shorter < leastForTwoTypos:
			return levenshtein.ComputeDistance(name, option) <= 1 || swapped(name, option)
		}
		return levenshtein.ComputeDistance(name, option) <= 2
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

// warnOnce returns a function that logs the first query parameter that a route ignores.
func warnOnce(log *slog.Logger, route string) func(name string) {
	var once sync.Once
	return func(name string) {
		if name == "_" { // libraries for browsers bypass caches with it
			return
		}
		once.Do(func() {
			log.Warn("a request has a query parameter without effect; further ones of this route are not logged", "route", route, "parameter", api.Cut(name, 100))
		})
	}
}
