package console

import (
	"net/http"

	"reparto/internal/text/parse"
)

// bySignOn reports whether a request has the headers that oauth2-proxy adds. It decides texts and links, no rights.
func bySignOn(r *http.Request) bool {
	return sessionID(r) == "" && r.Header.Get("Authorization") != "" && r.Header.Get("X-Forwarded-Email") != ""
}

// addLostFormRoutes serves the addresses of forms by GET. A proxy sends a person there after a sign-in that has
// interrupted the form, whose fields are lost by then.
func (c *Console) addLostFormRoutes() {
	const task = "/console/tasks/{id}/"
	for _, form := range []string{
		task + "answer", task + "signal", task + "run-now", task + "retry", task + "cancel", task + "delete",
		"/console/functions/pause", "/console/workers/drain", "/console/schedule/{do}", "/console/language",
	} {
		c.routes.HandleFunc("GET "+form, func(w http.ResponseWriter, r *http.Request) {
			next := "/console/"
			if id := r.PathValue("id"); id != "" {
				next = taskPath(parse.FromSegment(id))
			}
			redirectWith(w, r, next, notice{Text: translations[language(r)]["FormLost"], Warns: true})
		})
	}
}
