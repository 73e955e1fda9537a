package console

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

// view describes a page.
type view struct {
	template, title string // title is a key of words
	live            bool   // the page is updated while it is open
	// load returns the data of the template.
	load func(*page) (any, error)
}

// page is one request for a page. Its exported fields and methods are for templates.
type page struct {
	Lang, Title, Subtitle string
	T                     map[string]string // words by key
	// Path is the address of the page, with its query.
	Path               string
	Notice             string
	Scope              *scope // nil: the balancer works alone, or the page shows what all share
	Pages, FooterPages []link
	// Live pages are updated while they are open: by a stream of their cells, or with Polls as a whole.
	Live, Polls bool
	Caller      *pb.Principal // nil if callers are not identified
	May         rights
	Data        any
	cells

	c         *Console
	r         *http.Request
	conn      grpc.ClientConnInterface
	tasks     pb.TaskServiceClient
	admin     pb.AdminServiceClient
	schedules pb.ScheduleServiceClient
	info      *pb.GetServerInfoResponse
	// update means that only the cells of the page are needed.
	update bool
	// earlier is the output that the update before has read, or nil. It must not be modified.
	earlier *outputTails
}

type link struct {
	Name, Path string
	Current    bool
}

// rights are the caller's permissions. They only decide which buttons a page shows.
type rights struct{ Administer, Observe, Submit, Answer bool }

// open returns the page for a request, without its data.
func (c *Console) open(r *http.Request) (*page, error) {
	conn, unsure := c.connect(r)
	if r.Method == http.MethodPost {
		conn = formConn{conn, c, r}
	}
	p := &page{c: c, r: r, conn: conn, tasks: pb.NewTaskServiceClient(conn), admin: pb.NewAdminServiceClient(conn), schedules: pb.NewScheduleServiceClient(conn)}
	p.Lang = language(r)
	p.T = translations[p.Lang]
	p.Path = r.URL.RequestURI()
	info, err := p.admin.GetServerInfo(r.Context(), &pb.GetServerInfoRequest{})
	if err != nil && unsure != nil && wantsStream(r) { // a page would ask for a token, and a stream can wait
		return p, status.Error(codes.Unavailable, "the session can't be read")
	}
	if err != nil {
		return p, err
	}
	p.info, p.Caller, p.May = info, info.Caller, rights{true, true, true, true}
	if who := info.Caller; who != nil {
		p.May = rights{Administer: who.Administer, Observe: who.Observe, Submit: len(who.Submit) > 0, Answer: len(who.Answer) > 0}
	}
	return p, nil
}

// page serves a view at a path.
func (c *Console) page(path string, v view) {
	c.routes.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
		if v.live && wantsStream(r) {
			c.stream(w, r, v)
			return
		}
		p, err := c.open(r)
		if err == nil {
			p.Notice = p.notice()
			err = p.load(v)
		}
		if err != nil {
			p.fail(w, err)
			return
		}
		p.write(w, http.StatusOK, v.template)
	})
}

// load fills in the data of a view's template.
func (p *page) load(v view) (err error) {
	p.Title, p.Live = p.T[v.title], v.live
	p.Data, err = v.load(p)
	return err
}

// write sends the page.
func (p *page) write(w http.ResponseWriter, code int, template string) {
	p.Pages, p.FooterPages = p.navigation()
	var body bytes.Buffer
	if err := p.c.templates.ExecuteTemplate(&body, template, p); err != nil {
		p.c.o.Log.Error("console: a page can't be shown", "path", p.r.URL.Path, "error", err)
		http.Error(w, "A bug in the balancer; its log has the details.", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(code)
	_, _ = io.WriteString(w, cleanPage(body.String())) // fails if the browser has disconnected
}

// Balancer returns the address of the gRPC port, for the command lines of a template.
func (p *page) Balancer() string { return p.c.o.Balancer }

// HasSession reports whether the caller has signed in with a token, and not by a proxy or a certificate.
func (p *page) HasSession() bool { return sessionID(p.r) != "" }

// now returns the balancer's time at the start of the request.
func (p *page) now() time.Time { return p.info.GetTime().AsTime() }

// codeOf maps gRPC codes to HTTP statuses.
var codeOf = map[codes.Code]int{
	codes.InvalidArgument: http.StatusBadRequest, codes.NotFound: http.StatusNotFound, codes.PermissionDenied: http.StatusForbidden,
	codes.FailedPrecondition: http.StatusConflict, codes.AlreadyExists: http.StatusConflict, codes.ResourceExhausted: http.StatusTooManyRequests,
	codes.Unavailable: http.StatusServiceUnavailable, codes.DeadlineExceeded: http.StatusGatewayTimeout,
}

// fail shows an error. It redirects callers without valid credentials to the sign-in page,
// and from the overview to the list of tasks or approvals those that may not see the former.
func (p *page) fail(w http.ResponseWriter, err error) {
	st := status.Convert(err)
	switch {
	case st.Code() == codes.Unauthenticated && p.r.Method == http.MethodGet:
		http.Redirect(w, p.r, "/console/signin?back="+url.QueryEscape(p.Path), http.StatusSeeOther)
		return
	case st.Code() == codes.PermissionDenied && p.r.URL.Path == "/console/" && p.May.Submit:
		http.Redirect(w, p.r, "/console/tasks", http.StatusSeeOther)
		return
	case st.Code() == codes.PermissionDenied && p.r.URL.Path == "/console/" && p.May.Answer:
		http.Redirect(w, p.r, "/console/approvals", http.StatusSeeOther)
		return
	}
	code, ok := codeOf[st.Code()]
	if !ok {
		code = http.StatusInternalServerError
	}
	if st.Code() == codes.Unauthenticated {
		code = http.StatusUnauthorized
	}
	if tooLarge := new(http.MaxBytesError); errors.As(err, &tooLarge) {
		code = http.StatusRequestEntityTooLarge
	}
	p.Scope = nil
	p.Title, p.Live, p.Data = p.T["DidNotWork"], false, clean(st.Message())
	p.write(w, code, "error")
}

// action serves a form. do makes the change, and returns the path to go to, with a notice
// among its query.
func (c *Console) action(path string, do func(*page) (next string, err error)) {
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
			next, err = do(p)
		}
		c.o.Log.Info("console: "+short(strings.TrimPrefix(r.URL.Path, "/console/"), 200), "form", logged(r.PostForm), "principal", p.Caller.GetName(), "remote", r.RemoteAddr, "code", status.Code(err).String(),
			"member", p.Caller.GetMember())
		if err != nil {
			p.fail(w, err)
			return
		}
		http.Redirect(w, r, next, http.StatusSeeOther)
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
