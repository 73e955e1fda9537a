package httpport

import (
	"net/http"

	"github.com/rs/cors"

	"reparto/internal/wire/forward"
)

// AllowOrigins lets the pages of Options.Origins use a handler with these methods (CORS).
func (b *Border) AllowOrigins(next http.Handler, methods ...string) http.Handler {
	return withCORS(next, b.corsFor(methods...))
}

func (b *Border) corsFor(methods ...string) cors.Options {
	return cors.Options{
		AllowedOrigins: b.o.Origins, AllowedMethods: methods, AllowedHeaders: []string{"*"},
		ExposedHeaders: []string{"*"}, // services of workers choose their own
		MaxAge:         7200, AllowPrivateNetwork: true,
	}
}

// withCookies lets pages also read the answers to requests that have cookies. For such a request, browsers take no
// asterisk for a header's name.
func withCookies(o cors.Options) cors.Options {
	o.AllowCredentials, o.ExposedHeaders = true, []string{"*", forward.MCPSession}
	return o
}

func withCORS(next http.Handler, o cors.Options) http.Handler {
	if len(o.AllowedOrigins) == 0 { // cors would allow all
		return next
	}
	return cors.New(o).Handler(next)
}
