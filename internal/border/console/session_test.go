package console

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/store/memory"
)

func TestAttempts_Failures_CountForEachVisitor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a attempts
		for _, c := range []struct {
			name, peer, forwarded string
			pause                 time.Duration
			want                  int
		}{
			{"a visitor with invented entries", "10.0.0.1:1", "192.0.2.%d, 198.51.100.1", 0, maxFailures},
			{"another visitor", "10.0.0.1:2", "198.51.100.2:%d", 0, maxFailures},
			{"a public peer", "203.0.113.1:1", "192.0.2.%d", 0, maxFailures},
			{"a private peer that invents visitors", "[::1]:1", "192.0.2.%d", 0, maxPeerAttempts},
			{"the same one later", "[::1]:1", "192.0.2.%d", 61 * time.Second, maxPeerAttempts},
		} {
			time.Sleep(c.pause)
			got := 0
			for i := range 250 {
				if r := (&http.Request{RemoteAddr: c.peer, Header: http.Header{"X-Forwarded-For": {fmt.Sprintf(c.forwarded, i)}}}); a.mayTry(r) {
					a.fail(r)
					got++
				}
			}
			if got != c.want {
				t.Errorf("%s has %d attempts, want %d", c.name, got, c.want)
			}
		}
	})
}

// onRead is an empty reader that calls a function.
type onRead func()

func (f onRead) Read([]byte) (int, error) { f(); return 0, io.EOF }

func TestSession_Ends_OpenRequestsLoseItsRights(t *testing.T) {
	for _, end := range []string{"signout", "signin"} {
		s := open(t, memory.New(), map[string]string{"watcher": "observe: true", "boss": "administer: true"})
		s.post("signin", "token", s.tokens["boss"])
		stream := httptest.NewRequestWithContext(t.Context(), http.MethodGet, s.url, nil)
		stream.Header.Set("Accept", "text/event-stream")
		stream.RequestURI = ""
		events, err := s.browser.Do(stream)

		body := io.MultiReader(onRead(func() { s.post(end, "token", s.tokens["watcher"]) }), strings.NewReader("function=f"))
		form, answer := httptest.NewRequestWithContext(t.Context(), http.MethodPost, s.url+"functions/pause", body), httptest.NewRecorder()
		form.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		form.AddCookie(s.browser.Jar.Cookies(form.URL)[0])
		if s.console.ServeHTTP(answer, form); answer.Code != http.StatusUnauthorized || !strings.Contains(s.log.String(), `form="function=f" principal=boss`) {
			t.Fatalf("a form that began before the %s: %d\n%s", end, answer.Code, s.log)
		}
		if _, _, text := s.read(events, err); !strings.HasSuffix(text, "event: end\ndata:\n\n") {
			t.Errorf("after the %s, the stream has %q", end, text)
		}
	}
}
