package console

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/border/console/session"
	"reparto/internal/host/textfile"
)

// maxAttempts is how often an address may try to sign in within a minute.
const maxAttempts = 5

// attempts counts the attempts to sign in.
type attempts struct {
	mu        sync.Mutex
	byAddress map[string]int // since minute
	minute    time.Time
}

// token returns the token of the session that a request belongs to; empty if there is none. Each
// call checks the token again, so a token that is revoked ends its sessions.
func (c *Console) token(r *http.Request) string {
	return c.sessions.Token(r.Context(), sessionID(r), r.Header.Get("Accept") != "text/event-stream")
}

// mayTry counts an attempt to sign in, and reports whether the address may make it.
func (s *attempts) mayTry(r *http.Request) bool {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		host = r.RemoteAddr
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := time.Now(); now.Sub(s.minute) > time.Minute {
		clear(s.byAddress)
		s.minute = now
	}
	s.byAddress[host]++
	return s.byAddress[host] <= maxAttempts
}

// signInData is the data of the template "signin".
type signInData struct{ Back, Problem string }

func (c *Console) signInPage(w http.ResponseWriter, r *http.Request) {
	c.askForToken(w, r, http.StatusOK, "")
}

// askForToken shows the form, with a problem by its key in words.
func (c *Console) askForToken(w http.ResponseWriter, r *http.Request, code int, problem string) {
	p := &page{c: c, r: r, Lang: language(r), Path: "/console/signin?back=" + url.QueryEscape(back(r, "/console/"))}
	p.T = translations[p.Lang]
	p.Title, p.Data = p.T["SignIn"], signInData{back(r, "/console/"), p.T[problem]}
	p.write(w, code, "signin")
}

func (c *Console) signIn(w http.ResponseWriter, r *http.Request) {
	if !c.attempts.mayTry(r) {
		c.askForToken(w, r, http.StatusTooManyRequests, "TooManyAttempts")
		return
	}
	token := strings.TrimSpace(strings.TrimPrefix(r.PostFormValue("token"), textfile.ByteOrderMark))
	err := errors.New("no token")
	var info *pb.GetServerInfoResponse
	if token != "" {
		info, err = pb.NewAdminServiceClient(c.o.Connect(r, token)).GetServerInfo(r.Context(), &pb.GetServerInfoRequest{})
	}
	c.o.Log.Info("console: sign in", "principal", info.GetCaller().GetName(), "remote", r.RemoteAddr, "code", status.Code(err).String())
	if err != nil {
		problem := "WrongToken"
		if status.Code(err) == codes.Unavailable {
			problem = "TryLater"
		}
		c.askForToken(w, r, http.StatusForbidden, problem)
		return
	}
	id, err := c.sessions.Begin(r.Context(), token)
	if id == "" {
		c.askForToken(w, r, http.StatusServiceUnavailable, "TryLater")
		return
	}
	if err != nil {
		c.o.Log.Warn("console: the sign-in is valid at this balancer alone", "remote", r.RemoteAddr, "error", err)
	}
	setCookie(w, r, id, int(session.MaxAge.Seconds()))
	http.Redirect(w, r, "/console/signedin?back="+url.QueryEscape(back(r, "/console/")), http.StatusSeeOther)
}

// signedIn checks that the browser has accepted the cookie.
func (c *Console) signedIn(w http.ResponseWriter, r *http.Request) {
	if sessionID(r) == "" {
		c.askForToken(w, r, http.StatusForbidden, "NoCookie")
		return
	}
	http.Redirect(w, r, back(r, "/console/"), http.StatusSeeOther)
}

func (c *Console) signOut(w http.ResponseWriter, r *http.Request) {
	if err := c.sessions.End(context.WithoutCancel(r.Context()), sessionID(r)); err != nil {
		c.o.Log.Warn("console: the sign-out has not reached the other balancers", "remote", r.RemoteAddr, "error", err)
	}
	setCookie(w, r, "", -1)
	http.Redirect(w, r, "/console/signin", http.StatusSeeOther)
}
