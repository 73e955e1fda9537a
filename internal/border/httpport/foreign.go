package httpport

import (
	"log/slog"
	"strings"
	"sync"

	"reparto/internal/api"
	"reparto/internal/core/parse"
)

// resembles reports whether an unknown query parameter was probably meant as one of ours.
func resembles(name string, ours []string) bool {
	return strings.HasPrefix(strings.ToLower(strings.TrimLeft(name, "-_")), "reparto") || parse.Resembles(name, ours)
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
