// Package console serves web pages for operators: a balancer's functions, workers, tasks and
// settings.
//
//	c := console.New(console.Options{Connect: connect})
//	mux.Handle("/console/", c)
//	defer c.Close()
//
// A Console makes all its calls as the signed-in caller, so it shows and does nothing that
// this caller could not do by gRPC. Only the charts and the number of slots
// come directly from the balancers, on pages whose calls need the right to observe.
//
// The pages are HTML from templates; forms and links work
// without a script. The script keeps open pages up to date.
//
// A form carries what its page showed, and acts on that alone, once: see Console.action.
package console

import (
	"embed"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"google.golang.org/grpc"

	"reparto/internal/border/console/session"
	"reparto/internal/engine/mail"
)

// Options configures a Console.
type Options struct {
	// Connect returns a connection that makes calls on behalf of the sender of a request.
	// token is the one that the caller has signed in with; if it is empty, the request may
	// identify the caller in another way, such as by a client certificate. For the output of tasks,
	// the connection needs a method ReadOutput, as those of httpport have.
	Connect func(r *http.Request, token string) grpc.ClientConnInterface
	// Balancer is the address of the gRPC port, for the command lines that pages show. Default: they show none.
	Balancer string
	// CommandFlags returns the flags with which an advised command reaches the balancer, for a user who has reached the
	// console at host. It is called concurrently. Default: none.
	CommandFlags func(host string) []string
	// TraceURL is the address of a trace in a viewer, with {trace_id} in place of its ID; see
	// CheckTraceURL. Default: pages show the ID without a link.
	TraceURL string
	// TextPorts says that the balancer serves the text protocol itself.
	TextPorts bool
	// Sample returns the balancer's present numbers. It is called every 5 s until Close, also
	// while no page is open. Default: the charts are empty.
	Sample func() Sample
	// Slots returns the number of all slots and of the free ones. It is called concurrently.
	// Default: the overview shows no number.
	Slots func() (all, free int)
	// Others are the balancers that share the store, for their charts and slots. Default: none.
	Others mail.Carrier
	// Sessions is their store, so that a sign-in is valid at all of them, and a double click counts once. Default: that
	// holds only here.
	Sessions session.Store
	// Interval is the time between two updates of an open page. Default: 1 s.
	Interval time.Duration
	// Log receives a line for each change that a user makes or tries. Default: none.
	Log *slog.Logger
}

// Console serves the pages below /console/, or below any Mount. Its methods may be called concurrently.
type Console struct {
	o         Options
	routes    *http.ServeMux
	origins   http.CrossOriginProtection
	sessions  *session.Sessions
	attempts  attempts
	turns     turns
	receipts  receipts
	shared    sharedUpdates
	history   history
	sightings sightings
	problems  struct{ cluster, own problemCache }
	assets    map[string]asset
	largeRuns chan struct{} // has a value for each page that reads one

	closing sync.Once
	closed  chan struct{} // ends all streams
}

//go:embed templates/*.html
var templates embed.FS

// New returns a Console. The caller must close it.
func New(o Options) *Console {
	if o.Interval == 0 {
		o.Interval = time.Second
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	c := &Console{o: o, routes: http.NewServeMux(), assets: readAssets(), largeRuns: make(chan struct{}, largeRuns), closed: make(chan struct{})}
	c.sessions = session.New(o.Sessions)
	if o.Others != nil {
		recentTopic.Serve(o.Others, c.answerRecent)
	}
	c.addRoutes()
	if o.Sample != nil {
		go c.history.record(o.Sample, c.closed)
	}
	return c
}

// Close ends the updates of all open pages, and the sampling. It does not block.
func (c *Console) Close() { c.closing.Do(func() { close(c.closed) }) }

func (c *Console) addRoutes() {
	for _, a := range c.assets {
		c.routes.Handle("GET "+a.path, a)
	}
	c.routes.HandleFunc("GET /console/signin", c.signInPage)
	c.routes.HandleFunc("POST /console/signin", c.signIn)
	c.routes.HandleFunc("GET /console/signedin", c.signedIn)
	c.routes.HandleFunc("POST /console/signout", c.signOut)
	c.routes.HandleFunc("POST /console/language", c.setLanguage)

	c.page("/console/{$}", view{"overview", "Overview", true, (*page).overview})
	c.page("/console/functions", view{"functions", "Functions", true, (*page).functions})
	c.page("/console/function", view{"function", "Function", true, (*page).function})
	c.page("/console/limits", view{"limits", "LimitsAndKeys", false, (*page).limits})
	c.page("/console/workers", view{"workers", "Workers", true, (*page).workers})
	c.page("/console/worker", view{"worker", "Worker", true, (*page).worker})
	c.page("/console/drain", view{"drain", "Drain", false, (*page).askDrain})
	c.page("/console/tasks", view{"tasks", "Tasks", false, filtered((*page).tasks)})
	c.page("/console/tasks/{id}", view{"task", "Task", true, (*page).task})
	c.page("/console/find", view{"find", "Search", false, (*page).find})
	c.page("/console/retry", view{"retryFrom", "RetryFromStep", false, (*page).askRetryFrom})
	c.page("/console/bulk", view{"bulk", "ChangeTasks", false, filtered((*page).dryRun)})
	c.page("/console/failures", view{"failures", "FailedTasks", false, namingFilter((*page).failures)})
	c.page("/console/approvals", view{"approvals", "Approvals", false, namingFilter((*page).approvals)})
	c.page("/console/schedules", view{"schedules", "Schedules", false, (*page).listSchedules})
	c.page("/console/schedule", view{"schedule", "Schedule", false, (*page).schedule})
	c.page("/console/moving", view{"table", "Moving", false, (*page).moving})
	c.page("/console/cluster", view{"table", "Cluster", false, (*page).cluster})
	c.page("/console/settings", view{"table", "Settings", false, (*page).settings})
	c.page("/console/try", view{"try", "TryIt", false, (*page).try})
	c.routes.HandleFunc("GET /console/tasks/{id}/{part}", c.download)

	c.action("/console/tasks/{id}/{do}", (*action).aboutTask, (*action).changeTask)
	c.action("/console/tasks/{id}/answer", (*action).aboutQuestion, (*action).answer)
	c.action("/console/tasks/{id}/signal", (*action).aboutTask, (*action).sendSignal)
	c.action("/console/tasks/{id}/run-now", (*action).aboutWait, (*action).runNow)
	c.action("/console/tasks/selected", (*action).aboutSelection, (*action).changeSelected)
	c.action("/console/bulk", (*action).aboutFilter, (*action).changeAll)
	c.action("/console/functions/pause", (*action).aboutPause, (*action).pause)
	c.action("/console/limits", (*action).aboutLimits, (*action).setLimits)
	c.action("/console/workers/drain", (*action).aboutWorker, (*action).drain)
	c.action("/console/schedule/{do}", (*action).aboutSchedule, (*action).changeSchedule)
	c.action("/console/try", (*action).aboutNewTask, (*action).submit)
	c.addLostFormRoutes()
}

// filtered returns load for a page whose query is a filter.
func filtered(load func(*page) (any, error)) func(*page) (any, error) {
	return func(p *page) (any, error) {
		if err := p.checkQuery(); err != nil {
			return nil, err
		}
		return load(p)
	}
}

// namingFilter is like filtered, for a list without a form that shows the whole filter.
func namingFilter(load func(*page) (any, error)) func(*page) (any, error) {
	return filtered(func(p *page) (any, error) {
		f := p.filter()
		p.showFilter(p.conditions(f, p.api.groupPattern(f)))
		return load(p)
	})
}

// policy allows a page nothing but the Console's own files, and no script to write HTML.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; form-action 'self'; " +
	"base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// ServeHTTP implements http.Handler.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	if err := c.origins.Check(r); err != nil {
		c.o.Log.Warn("console: refused a form of another site", "path", r.URL.Path, "remote", r.RemoteAddr, "error", err)
		http.Error(w, "This form was sent by another site.", http.StatusForbidden)
		return
	}
	most := int64(maxForm)
	if r.URL.Path == "/console/try" {
		most = maxPayloadForm
	}
	if r.Method == http.MethodPost {
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(formTime)) // fails without a connection, as in tests
	}
	http.MaxBytesHandler(c.routes, most).ServeHTTP(w, r)
}

// Sizes of the largest forms, in bytes. Those without a payload are small, because some are
// read before the caller is identified. A payload may triple when it is encoded.
const (
	maxForm        = 256 << 10
	maxPayloadForm = 16 << 20
)

// formTime is how long a form may take to arrive.
const formTime = time.Minute
