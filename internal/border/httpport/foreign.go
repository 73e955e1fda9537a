package httpport

import (
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"reparto/internal/text/clip"
	"reparto/internal/text/parse"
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
			log.Warn("a request has a query parameter without effect; further ones of this route are not logged", "route", route, "parameter", clip.Head(name, 100))
		})
	}
}

// warningHeader names the query parameters that a POST has ignored. An answer in JSON repeats it.
const warningHeader = "Reparto-Warning"

// warn sets warningHeader if the query has parameters that are not the route's.
func (n names) warn(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost || r.URL.RawQuery == "" {
		return
	}
	ignored := slices.DeleteFunc(slices.Sorted(maps.Keys(r.URL.Query())), func(name string) bool {
		return name == "" || name == "_" || slices.Contains(n.query, name) || slices.Contains(n.aliases, name)
	})
	if len(ignored) == 0 {
		return
	}
	advice := n.instead
	if len(n.query) > 0 {
		advice = "; it has " + strings.Join(n.query, ", ")
	} else if len(n.headers) > 0 {
		advice = "; its options are headers, such as Reparto-TTL"
	}
	warning := fmt.Sprintf("this request ignores %+.100q in its query", strings.Join(ignored, ", "))
	w.Header().Set(warningHeader, warning+advice)
}
