// Package profiles serves Go's profiles. Importing it also adds them to http.DefaultServeMux, so only programs do.
package profiles

import (
	"net/http"
	"net/http/pprof"
)

// Handler serves the paths below /debug/pprof/.
func Handler() http.Handler {
	profiles := http.NewServeMux()
	profiles.HandleFunc("/debug/pprof/", pprof.Index)
	profiles.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	profiles.HandleFunc("/debug/pprof/profile", pprof.Profile)
	profiles.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	profiles.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return profiles
}
