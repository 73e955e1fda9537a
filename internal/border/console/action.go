package console

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/status"
)

// action makes the change that a form asks for. It shows nothing itself.
type action struct {
	request
	locale
	api *clients
}

// action serves a form. do makes the change, and returns the path to go to, with a notice
// among its query.
func (c *Console) action(path string, do func(*action) (next string, err error)) {
	c.routes.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
		p, err := c.open(r)
		if err == nil {
			err = r.ParseForm()
			_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // as in stream: a change may take long
		}
		if err == nil {
			err = refuseDryRun(r)
		}
		var next string
		if err == nil {
			next, err = do(&action{p.request, p.locale, p.api})
		}
		c.o.Log.Info("console: "+short(strings.TrimPrefix(r.URL.Path, "/console/"), 200), "form", logged(r.PostForm), "principal", p.Caller.GetName(), "remote", r.RemoteAddr, "code", status.Code(err).String(),
			"member", p.Caller.GetMember())
		if err != nil {
			p.fail(w, err)
			return
		}
		redirect(w, r, next)
	})
}

// logged returns the fields of a form for the log: without payloads and answers, and of metadata only the size.
func logged(form url.Values) string {
	form = maps.Clone(form)
	delete(form, "payload")
	delete(form, "answer")
	delete(form, "back")
	if pairs, ok := form["metadata"]; ok {
		form.Set("metadata", fmt.Sprintf("%d bytes", len(strings.Join(pairs, ""))))
	}
	return short(form.Encode(), 500)
}

// back returns the page of the Console that a form names, or another one.
func back(r *http.Request, other string) string {
	to := r.FormValue("back")
	u, err := url.Parse(to)
	if err != nil || !strings.HasPrefix(to, "/console/") {
		return other
	}
	// Browsers read a backslash as a slash, so "/console/../\host" would lead to "//host".
	if strings.Contains(u.Path, `\`) || slices.Contains(strings.Split(u.Path+"/"+u.Fragment, "/"), "..") {
		return other
	}
	return to
}
