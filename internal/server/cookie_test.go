package server

import (
	"net/http"
	"net/url"
	"testing"
)

func TestCookie_SessionOfTheConsole_CountsNowhereElse(t *testing.T) {
	root := "http://" + startBlobs(t, Options{Auth: authFile(t)}).HTTPAddr().String()
	browser := http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	signIn, err := browser.PostForm(root+"/console/signin", url.Values{"token": {"secret-of-alice"}})
	if err != nil || len(signIn.Cookies()) != 1 {
		t.Fatal(signIn, err)
	}
	signIn.Body.Close()
	for path, want := range map[string]int{
		"/console/tasks": http.StatusOK, "/v1/tasks": http.StatusUnauthorized, "/metrics": http.StatusUnauthorized,
		"/reparto.v1.TaskService/ListTasks?encoding=json&message={}": http.StatusUnauthorized,
	} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, root+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.AddCookie(signIn.Cookies()[0])
		resp, err := browser.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		if resp.Body.Close(); resp.StatusCode != want {
			t.Errorf("%s: status %d, want %d", path, resp.StatusCode, want)
		}
	}
}
