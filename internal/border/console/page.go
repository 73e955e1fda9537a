package console

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"
	"uuid"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

// view describes a page.
type view struct {
	template, title string // title is a key of words
	live            bool   // the page is updated while it is open
	// load returns the data of the template.
	load func(*page) (any, error)
}

// pageData is all that a template sees.
type pageData struct {
	locale
	Title, Subtitle string
	// Path is the address of the page, with its query.
	Path               string
	Notice             notice
	Scope              *scope      // nil: the balancer works alone, or the page shows what all share
	Filtered           *listFilter // nil unless the page is a filtered list, and has no form with all of its filter
	Pages, FooterPages []link
	// Live pages are updated while they are open: by a stream of their cells, or with Polls as a whole.
	Live, Polls bool
	Caller      *pb.Principal // nil if callers are not identified
	May         rights
	Data        any
	// Balancer is the address of the gRPC port, for command lines.
	Balancer string
	hasTLS   bool // of that port
	// HasSession says that the caller has signed in with a token, and BySignOn at oauth2-proxy.
	HasSession, BySignOn bool
	// Settles means that a click has led to the page, so that a second click may land on it. Its buttons then ignore
	// the pointer for a moment.
	Settles  bool
	ticket   string        // unique, for the forms of the page; it may become the ID of a task
	rejected *rejectedForm // nil unless the page shows a form again
	cells
}

// page fills in the pageData for one request.
type page struct {
	pageData
	request
	c    *Console
	api  *clients // nil on the page for signing in
	info *pb.GetServerInfoResponse
	// update means that only the cells of the page are needed.
	update bool
	// isAbsent means that the subject of a live page is not there now, and that Data is an *absentData.
	isAbsent bool
	// earlier is the output that the update before has read, or nil. It must not be modified.
	earlier *outputTails
}

type link struct {
	Name, Path string
	Current    bool
}

// rights are the caller's permissions. They only decide which buttons a page shows.
type rights struct{ Administer, Observe, Submit, Answer bool }

// newPage returns a page with what is known without a call of the balancer.
func (c *Console) newPage(r *http.Request) *page {
	lang := language(r)
	p := &page{c: c, request: request{r}, pageData: pageData{
		locale: locale{Lang: lang, T: translations[lang]}, Path: r.URL.RequestURI(),
		Balancer: c.o.Balancer, HasSession: sessionID(r) != "", BySignOn: bySignOn(r),
		ticket: uuid.NewV7().String(), rejected: rejectedOf(r),
	}}
	flags := p.commandFlags()
	p.hasTLS = slices.Contains(flags, "--tls")
	if i := slices.Index(flags, "--balancer"); i >= 0 && p.Balancer != "" { // where it listens may be 0.0.0.0
		p.Balancer = flags[i+1]
	}
	if p.rejected != nil {
		p.Notice = p.rejected.notice
	}
	return p
}

// BalancerFlags returns the flags with which a command line reaches the balancer.
func (d *pageData) BalancerFlags() string {
	if d.hasTLS {
		return "--balancer " + d.Balancer + " --tls"
	}
	return "--balancer " + d.Balancer
}

// open returns the page for a request, without its data.
func (c *Console) open(r *http.Request) (*page, error) {
	conn, unsure := c.connect(r)
	if r.Method == http.MethodPost {
		conn = formConn{conn, c, r}
	}
	p := c.newPage(r)
	p.api = newClients(r, conn)
	info, err := p.api.admin.GetServerInfo(r.Context(), &pb.GetServerInfoRequest{})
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
	if !p.May.Observe {
		p.T = limitedTranslations[p.Lang]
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
			err = p.load(v)
		}
		if err != nil {
			p.fail(w, err)
			return
		}
		if p.rejected != nil { // updates would ask for the address of the form
			p.Live, p.Notice = false, cmp.Or(p.Notice, notice{Text: p.T["CorrectField"], Warns: true})
			p.write(w, p.rejected.status(), p.templateOf(v))
			return
		}
		code := http.StatusOK
		if p.isAbsent {
			code = http.StatusNotFound
		}
		p.write(w, code, p.templateOf(v))
	})
}

// templateOf returns the template for the data that load has filled in.
func (p *page) templateOf(v view) string {
	if p.isAbsent {
		return "absent"
	}
	return v.template
}

// load fills in the data of a view's template.
func (p *page) load(v view) (err error) {
	p.Title, p.Live = p.T[v.title], v.live
	p.Polls = mountOf(p.r).isInApplication()
	p.Data, err = v.load(p)
	return err
}

// write sends the page.
func (p *page) write(w http.ResponseWriter, code int, template string) {
	p.Pages, p.FooterPages = p.navigation()
	if p.Notice.Text == "" {
		p.Notice = takeNotice(w, p.r)
	}
	p.Settles = p.Notice.Text != "" || p.r.Referer() != ""
	var body bytes.Buffer
	if err := mountOf(p.r).templates().ExecuteTemplate(&body, template, &p.pageData); err != nil {
		p.c.o.Log.Error("console: a page can't be shown", "path", p.r.URL.Path, "error", err)
		http.Error(w, "A bug in the balancer; its log has the details.", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(code)
	_, _ = io.WriteString(w, cleanPage(body.String())) // fails if the browser has disconnected
}

// now returns the balancer's time at the start of the request.
func (p *page) now() time.Time { return p.info.GetTime().AsTime() }

// codeOf maps gRPC codes to HTTP statuses.
var codeOf = map[codes.Code]int{
	codes.InvalidArgument: http.StatusBadRequest, codes.NotFound: http.StatusNotFound, codes.PermissionDenied: http.StatusForbidden,
	codes.FailedPrecondition: http.StatusConflict, codes.AlreadyExists: http.StatusConflict, codes.ResourceExhausted: http.StatusTooManyRequests,
	codes.Unavailable: http.StatusServiceUnavailable, codes.DeadlineExceeded: http.StatusGatewayTimeout,
}

// fail shows an error. It redirects callers without valid credentials to the sign-in page,
// and from the overview to another page those that may not see it.
func (p *page) fail(w http.ResponseWriter, err error) {
	st := status.Convert(err)
	switch {
	case st.Code() == codes.Unauthenticated && p.r.Method == http.MethodGet:
		redirect(w, p.r, "/console/signin?back="+url.QueryEscape(p.Path))
		return
	case st.Code() == codes.PermissionDenied && p.r.URL.Path == "/console/" && !p.May.Observe:
		p.land(w)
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
	p.Scope, p.Filtered = nil, nil
	p.Title, p.Live, p.Data = p.T["DidNotWork"], false, clean(st.Message())
	if reasonOf(err) == reason.TaskNotFound {
		p.Data = p.T["NoSuchTask"]
		p.write(w, code, "ownError")
		return
	}
	p.write(w, code, "error")
}
