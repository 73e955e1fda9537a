package console

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/internal/border/console/session"
)

// tokenCheck is a balancer that answers each call with an empty response, if the caller has a token.
type tokenCheck struct {
	grpc.ClientConnInterface
	token string
}

func (c tokenCheck) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	if c.token == "" {
		return status.Error(codes.Unauthenticated, "no token")
	}
	return nil
}

// visit is a browser that has signed in. It needs no network, so that it can run in a bubble of synctest.
type visit struct {
	console *Console
	cookie  *http.Cookie
}

func signIn(t *testing.T) visit {
	t.Helper()
	c := New(Options{Connect: func(_ *http.Request, token string) grpc.ClientConnInterface {
		return tokenCheck{token: token}
	}})
	t.Cleanup(c.Close)
	r := httptest.NewRequest(http.MethodPost, "https://tasks.example.com/console/signin", strings.NewReader("token=x"))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	w := httptest.NewRecorder()
	c.ServeHTTP(w, r)
	cookies := w.Result().Cookies()
	if len(cookies) != 1 {
		t.Fatalf("the sign-in has the status %d and the cookies %v", w.Code, cookies)
	}
	return visit{c, cookies[0]}
}

// lasts loads a page every ten minutes, with this Sec-Fetch-Dest. It returns the time after which it has to sign in.
func (v visit) lasts(destination string) time.Duration {
	start := time.Now()
	for time.Since(start) < 2*session.MaxAge {
		time.Sleep(10 * time.Minute)
		r := httptest.NewRequest(http.MethodGet, "https://tasks.example.com/console/workers", nil)
		r.Header.Set("Sec-Fetch-Dest", destination)
		r.AddCookie(v.cookie)
		w := httptest.NewRecorder()
		v.console.ServeHTTP(w, r)
		if strings.HasPrefix(w.Header().Get("Location"), "/console/signin") {
			break
		}
	}
	return time.Since(start)
}

func TestSession_OnlyPolls_EndsAfterAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if got := signIn(t).lasts("empty"); got != 70*time.Minute {
			t.Errorf("the session ends at the poll after %v", got)
		}
	})
}

func TestSession_UserKeepsClicking_EndsAfterTwelveHours(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := signIn(t)
		if got := v.lasts("document"); got != 12*time.Hour+10*time.Minute {
			t.Errorf("the session ends at the click after %v", got)
		}
		if got := time.Duration(v.cookie.MaxAge) * time.Second; got != 12*time.Hour {
			t.Errorf("the browser keeps the cookie for %v", got)
		}
	})
}
