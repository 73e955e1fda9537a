package server

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"

	"google.golang.org/grpc/metadata"
)

// httpRefusal is the reason in the body of a response with a status other than 200.
type httpRefusal string

func (r httpRefusal) Error() string { return string(r) }

// get requests a page with the token that ctx carries for gRPC calls.
func (w *town) get(ctx context.Context, path string) error { return w.ask(ctx, http.MethodGet, path) }

func (w *town) ask(ctx context.Context, method, path string) error {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+w.s.HTTPAddr().String()+path, nil)
	if err != nil {
		return err
	}
	if shown, ok := metadata.FromOutgoingContext(ctx); ok {
		req.Header["Authorization"] = shown.Get("authorization")
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.Header.Get("Content-Type") == "text/event-stream" { // it ends with the task
		return nil
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode == http.StatusOK {
		return err
	}
	reason, _, _ := strings.Cut(string(body), ":")
	var refused struct{ Reason string }
	if json.Unmarshal(body, &refused) == nil {
		reason = refused.Reason
	}
	return httpRefusal(fmt.Sprintf("%d · %s", resp.StatusCode, reason))
}

// console opens a page of the console, or sends a form, with the token of ctx. Browsers have
// a session in place of it.
func (w *town) console(ctx context.Context, method, path, form string) error {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+w.s.HTTPAddr().String()+"/console/"+path, strings.NewReader(form))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if shown, ok := metadata.FromOutgoingContext(ctx); ok {
		req.Header["Authorization"] = shown.Get("authorization")
	}
	client := http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return consoleRefusal(resp)
}

// byCookie returns a call that signs in with the token of its context, and then sends a request
// with the cookie alone. Each call has its own console, which allows few sign-ins per address.
func (w *town) byCookie(method, path, site string) func(context.Context) error {
	return func(ctx context.Context) error {
		console := w.s.newConsole()
		defer console.Close()
		pages, signedIn, answer := w.s.pages(ctx, console), httptest.NewRecorder(), httptest.NewRecorder()
		shown, _ := metadata.FromOutgoingContext(ctx)
		token := strings.TrimPrefix(strings.Join(shown.Get("authorization"), ""), "Bearer ")
		form := httptest.NewRequestWithContext(w.ctx, http.MethodPost, "/console/signin", strings.NewReader("token="+token))
		form.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		pages.ServeHTTP(signedIn, form)
		req := httptest.NewRequestWithContext(w.ctx, method, path, nil)
		req.Header.Set("Sec-Fetch-Site", site)
		for _, cookie := range signedIn.Result().Cookies() {
			req.AddCookie(cookie)
		}
		pages.ServeHTTP(answer, req)
		return consoleRefusal(answer.Result())
	}
}

func consoleRefusal(resp *http.Response) error {
	switch to := resp.Header.Get("Location"); {
	case strings.HasPrefix(to, "/console/signin"):
		return httpRefusal("303 · asks for a token")
	case resp.StatusCode == http.StatusOK, resp.StatusCode == http.StatusSeeOther:
		return nil
	}
	return httpRefusal(resp.Status)
}
