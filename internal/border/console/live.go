package console

import (
	"encoding/json"
	"fmt"
	"html/template"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"
	"weak"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// cells are the parts of a page that change while it is open, by key. The template records
// them while it is executed: for the page, and again for each update of it.
type cells struct {
	texts, points map[string]string
	// events caches the results of event for viewers that share updates. The keys are weak
	// pointers, or each update would keep all earlier ones in memory.
	events sync.Map
	// tails is the output that the page of a task has read; see page.earlier.
	tails *outputTails
}

// Cell returns an element whose text is updated. The key must be unique within the page. If
// a key appears or disappears, the browser loads the page again.
func (c *cells) Cell(key string, value any) template.HTML {
	key, text := clean(key), clean(fmt.Sprint(value))
	if c.texts == nil {
		c.texts = map[string]string{}
	}
	c.texts[key] = text
	return template.HTML(`<span data-cell="` + template.HTMLEscapeString(key) + `">` + template.HTMLEscapeString(text) + `</span>`)
}

// Follow returns an empty cell that makes the browser load the page again when one of the values changes. It is for
// what a page shows as a style, a link or a button.
func (c *cells) Follow(values ...any) template.HTML { return c.Cell(fmt.Sprintf("%v", values), "") }

// Points returns the attributes of a polyline whose points are updated.
func (c *cells) Points(key, points string) template.HTMLAttr {
	if c.points == nil {
		c.points = map[string]string{}
	}
	c.points[key] = points
	return template.HTMLAttr(`data-points="` + template.HTMLEscapeString(key) + `" points="` + template.HTMLEscapeString(points) + `"`)
}

// change is an event of a stream.
type change struct {
	// All means that Cells has all cells of the page, and not only those that have changed.
	All    bool              `json:"all,omitempty"`
	Cells  map[string]string `json:"cells,omitempty"`
	Points map[string]string `json:"points,omitempty"`
}

// since returns the changed cells; ok is false if there are none.
func (c *cells) since(last *cells) (ch change, ok bool) {
	same := func(a, b map[string]string) bool {
		return maps.EqualFunc(a, b, func(string, string) bool { return true })
	}
	if last == nil || !same(c.texts, last.texts) {
		return change{true, c.texts, c.points}, true
	}
	ch = change{false, changed(c.texts, last.texts), changed(c.points, last.points)}
	return ch, len(ch.Cells)+len(ch.Points) > 0
}

// event returns the event for a viewer that has the cells last; empty if none has changed.
func (c *cells) event(last *cells) string {
	key := weak.Make(last)
	if event, ok := c.events.Load(key); ok {
		return event.(string)
	}
	event := ""
	if ch, ok := c.since(last); ok {
		data, _ := json.Marshal(ch) // never fails with strings
		event = "data: " + string(data) + "\n\n"
	}
	c.events.Store(key, event)
	return event
}

func changed(now, before map[string]string) map[string]string {
	m := map[string]string{}
	for k, v := range now {
		if before[k] != v {
			m[k] = v
		}
	}
	return m
}

// writeLimit is how long a browser may take to read an event.
const writeLimit = 10 * time.Second

// heartbeat is the longest silence of a stream, so that proxies keep it open.
const heartbeat = 15 * time.Second

func wantsStream(r *http.Request) bool { return r.Header.Get("Accept") == "text/event-stream" }

// lasts reports whether a page would fail in the same way later.
func lasts(err error) bool {
	return slices.Contains([]codes.Code{
		codes.Unauthenticated, codes.PermissionDenied, codes.NotFound, codes.InvalidArgument, codes.FailedPrecondition, codes.Unimplemented,
	}, status.Code(err))
}

// stream sends the changes of an open page as server-sent events. Each update identifies
// the caller again, so that the stream ends when the caller loses its rights. The event "end" makes
// the browser load the page, which says why. After any other end, it connects again.
func (c *Console) stream(w http.ResponseWriter, r *http.Request, v view) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // for Nginx
	to := http.NewResponseController(w)
	_ = to.SetReadDeadline(time.Time{}) // nothing more is read; the server's limit would end the request
	send := func(event string) bool {
		_ = to.SetWriteDeadline(time.Now().Add(writeLimit))     // else the server's limit applies
		defer func() { _ = to.SetWriteDeadline(time.Time{}) }() // by HTTP/2, it would end a stream that is silent
		_, err := io.WriteString(w, event)
		return err == nil && to.Flush() == nil
	}
	var last *cells
	for sent := time.Now(); ; {
		now, err := c.update(r, v, last)
		if err != nil {
			if lasts(err) {
				send("event: end\ndata:\n\n")
			}
			return
		}
		event := now.event(last)
		if event == "" && time.Since(sent) > heartbeat {
			event = ":\n\n"
		}
		if event != "" {
			if !send(event) {
				return
			}
			sent = time.Now()
		}
		last = now
		select {
		case <-time.After(time.Until(time.Now().Truncate(c.o.Interval).Add(c.o.Interval))): // all streams wake together
		case <-r.Context().Done():
			return
		case <-c.closed:
			return
		}
	}
}

// update returns the present cells of a page. The first update of a stream is never shared:
// it could be older than the page that the browser has just loaded.
func (c *Console) update(r *http.Request, v view, last *cells) (*cells, error) {
	p, err := c.open(r)
	if err != nil {
		return nil, err
	}
	p.update = true
	load := func() (*cells, error) {
		if err := p.load(v); err != nil {
			return nil, err
		}
		return &p.cells, mountOf(r).templates().ExecuteTemplate(io.Discard, p.templateOf(v), &p.pageData)
	}
	if last == nil {
		return load()
	}
	p.earlier = last.tails
	return c.shared.get(&p.pageData, c.o.Interval*9/10, load) // less than Interval, so that each update is new
}
