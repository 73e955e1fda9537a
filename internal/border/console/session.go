package console

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/border/console/session"
	"reparto/internal/text/textfile"
)

// connect returns a connection with the token of a request's session, if it has one. Each call checks
// the token again, so a token that is revoked ends its sessions. After an error, the connection has
// no token, although the session may exist.
func (c *Console) connect(r *http.Request) (grpc.ClientConnInterface, error) {
	token, err := c.sessions.Token(r.Context(), sessionID(r), isActivity(r))
	return c.o.Connect(r, token), err
}

// isActivity reports whether a request comes from something that the user has done, and so keeps the session alive.
// Those by which an open page updates itself do not. Browsers send Sec-Fetch-Dest to all origins that can have the
// cookie of a session, and it is "empty" for the requests of a script.
func isActivity(r *http.Request) bool {
	byScript := wantsStream(r) || r.Header.Get("Sec-Fetch-Dest") == "empty"
	return r.Method == http.MethodPost || !byScript
}

// formConn looks up the session for each call. A form may take a minute to arrive and then make
// many calls, and its user may sign out meanwhile.
type formConn struct {
	grpc.ClientConnInterface
	c *Console
	r *http.Request
}

func (f formConn) Invoke(ctx context.Context, method string, args, reply any, o ...grpc.CallOption) error {
	conn, _ := f.c.connect(f.r) // the call reports a missing token
	return conn.Invoke(ctx, method, args, reply, o...)
}

// signInData is the data of the template "signin".
type signInData struct{ Back, Problem string }

func (c *Console) signInPage(w http.ResponseWriter, r *http.Request) {
	problem := ""
	if bySignOn(r) {
		if _, err := c.open(r); status.Code(err) == codes.Unauthenticated {
			problem = "SignOnRefused"
		}
	}
	c.askForToken(w, r, http.StatusOK, problem)
}

// askForToken shows the form, with a problem by its key in words.
func (c *Console) askForToken(w http.ResponseWriter, r *http.Request, code int, problem string) {
	p := c.newPage(r)
	p.Path = "/console/signin?back=" + url.QueryEscape(back(r, "/console/"))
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
	c.o.Log.Info("console: sign in", "principal", info.GetCaller().GetName(), "remote", r.RemoteAddr, "code", status.Code(err).String(),
		"member", info.GetCaller().GetMember())
	if err != nil {
		problem := "WrongToken"
		if status.Code(err) == codes.Unavailable {
			problem = "TryLater"
		} else {
			c.attempts.fail(r)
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
	c.endSession(r) // or open pages would keep its rights, also after a sign-out
	setCookie(w, r, id, int(session.MaxAge.Seconds()))
	redirect(w, r, "/console/signedin?back="+url.QueryEscape(back(r, "/console/")))
}

// signedIn checks that the browser has accepted the cookie.
func (c *Console) signedIn(w http.ResponseWriter, r *http.Request) {
	if sessionID(r) == "" {
		c.askForToken(w, r, http.StatusForbidden, "NoCookie")
		return
	}
	redirect(w, r, back(r, "/console/"))
}

func (c *Console) signOut(w http.ResponseWriter, r *http.Request) {
	c.endSession(r)
	setCookie(w, r, "", -1)
	redirect(w, r, "/console/signin")
}

func (c *Console) endSession(r *http.Request) {
	if err := c.sessions.End(context.WithoutCancel(r.Context()), sessionID(r)); err != nil {
		c.o.Log.Warn("console: the sign-out has not reached the other balancers", "remote", r.RemoteAddr, "error", err)
	}
}
