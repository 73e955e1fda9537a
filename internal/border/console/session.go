package console

import (
	"crypto/rand"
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
	"reparto/internal/host/textfile"
)

// Limits of sessions.
const (
	sessionTime = 12 * time.Hour
	idleTime    = time.Hour
	maxSessions = 10_000
	maxAttempts = 5 // to sign in from an address within a minute
)

// session holds the token that a user has signed in with. Each call checks the token
// again, so a token that is revoked ends its sessions.
type session struct {
	token         string
	created, used time.Time
}

type sessions struct {
	mu       sync.Mutex
	byID     map[string]*session
	attempts map[string]int // to sign in, by address, since minute
	minute   time.Time
}

// token returns the token of the session that a request belongs to; empty if there is none.
func (s *sessions) token(r *http.Request) string {
	id := sessionID(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.byID[id]
	if found == nil {
		return ""
	}
	now := time.Now()
	if found.over(now) {
		delete(s.byID, id)
		return ""
	}
	if r.Header.Get("Accept") != "text/event-stream" { // an open page does not count as use
		found.used = now
	}
	return found.token
}

func (s *session) over(now time.Time) bool {
	return now.Sub(s.created) > sessionTime || now.Sub(s.used) > idleTime
}

// begin returns the ID of a new session; empty if there are too many.
func (s *sessions) begin(token string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if len(s.byID) >= maxSessions {
		for id, old := range s.byID {
			if old.over(now) {
				delete(s.byID, id)
			}
		}
		if len(s.byID) >= maxSessions {
			return ""
		}
	}
	id := rand.Text() + rand.Text() // 256 bits
	s.byID[id] = &session{token, now, now}
	return id
}

func (s *sessions) end(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byID, id)
}

// mayTry counts an attempt to sign in, and reports whether the address may make it.
func (s *sessions) mayTry(r *http.Request) bool {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		host = r.RemoteAddr
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := time.Now(); now.Sub(s.minute) > time.Minute {
		clear(s.attempts)
		s.minute = now
	}
	s.attempts[host]++
	return s.attempts[host] <= maxAttempts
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
	if !c.sessions.mayTry(r) {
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
	id := c.sessions.begin(token)
	if id == "" {
		c.askForToken(w, r, http.StatusServiceUnavailable, "TryLater")
		return
	}
	setCookie(w, r, id, int(sessionTime.Seconds()))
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
	c.sessions.end(sessionID(r))
	setCookie(w, r, "", -1)
	http.Redirect(w, r, "/console/signin", http.StatusSeeOther)
}
