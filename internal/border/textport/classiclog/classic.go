// Package classiclog is a log handler that writes exactly the terminal lines of the
// programs that Reparto replaces, in Spanish, for people and scripts that rely on them.
//
//	log := slog.New(classic.New(os.Stdout, classic.Options{Role: classiclog.Worker, WorkerID: "worker_abc123"}))
//	log.Debug("result sent", "task_id", "task_xyz789")
//	// [WORKER worker_abc123] Resultado enviado para tarea task_xyz789
//
// Each line comes from an event: a log record with a known message and attributes. The
// tables in lines.go list the events. An event is written at any level. The old programs
// had no lines for other records: those go to Options.Other from WARN on, and the rest
// are dropped.
//
// The old programs printed payloads, results and lines that they could not parse. Log
// these as Data: every other handler writes only their size.
package classiclog

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"sync"
)

// Role selects one of the old programs: its lines are written.
type Role uint8

// The three old programs.
const (
	LoadBalancer Role = iota
	Worker
	Client
)

// Options select the lines to write. The zero value selects those of a load balancer.
type Options struct {
	Role Role
	// WorkerID appears in each line of a Worker. Other roles ignore it.
	WorkerID string
	// Other receives the records from WARN on that are no events. Default: they are
	// dropped.
	Other slog.Handler
}

// New returns a handler that writes to w, with one Write for each record. It may be
// used concurrently.
func New(w io.Writer, o Options) slog.Handler {
	out := &output{w: w, role: o.Role}
	switch o.Role {
	case LoadBalancer:
		out.prefix = "[LOAD BALANCER] "
	case Worker:
		out.prefix = "[WORKER " + printable(o.WorkerID) + "] "
	case Client:
		out.prefix = "[CLIENT] "
	}
	other := o.Other
	if other == nil {
		other = slog.DiscardHandler
	}
	return &handler{out: out, other: other}
}

// output is shared by a handler and all handlers derived from it.
type output struct {
	role   Role
	prefix string

	mu         sync.Mutex
	w          io.Writer
	started    bool // "Iniciado en …" was written
	stopping   bool // "Deteniendo balanceador..." was written
	registered int  // a worker's registrations that have not ended
}

type handler struct {
	out   *output
	other slog.Handler
	attrs []slog.Attr // from With; the keys include their groups
	group string      // "a.b."
}

// Enabled always returns true, because events are written at any level.
func (h *handler) Enabled(context.Context, slog.Level) bool { return true }

func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	next := *h
	next.attrs = append([]slog.Attr{}, h.attrs...)
	for _, a := range attrs {
		next.attrs = appendAttr(next.attrs, h.group, a)
	}
	next.other = h.other.WithAttrs(attrs)
	return &next
}

func (h *handler) WithGroup(name string) slog.Handler {
	if name == "" {
		return h
	}
	next := *h
	next.group += name + "."
	next.other = h.other.WithGroup(name)
	return &next
}

func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	e := event{message: r.Message, attrs: make([]slog.Attr, 0, r.NumAttrs()+len(h.attrs))}
	r.Attrs(func(a slog.Attr) bool {
		e.attrs = appendAttr(e.attrs, h.group, a)
		return true
	})
	// The record's own attributes come first: get uses the first one with a key.
	e.attrs = append(e.attrs, h.attrs...)
	known, err := h.out.write(e)
	if known || r.Level < slog.LevelWarn || !h.other.Enabled(ctx, r.Level) {
		return err
	}
	return h.other.Handle(ctx, r)
}

// write writes the lines for an event and reports whether this role knows the event.
func (o *output) write(e event) (known bool, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	text, known := o.render(e)
	if text != "" {
		_, err = io.WriteString(o.w, text)
	}
	return known, err
}

// Data is an attribute value that a peer sent: a payload, a result or a line. The
// handler of this package prints it; all others log its size in bytes.
type Data []byte

// LogValue implements slog.LogValuer.
func (d Data) LogValue() slog.Value { return slog.StringValue(strconv.Itoa(len(d)) + " bytes") }

// appendAttr appends a to attrs. It appends the members of a group one by one.
func appendAttr(attrs []slog.Attr, group string, a slog.Attr) []slog.Attr {
	if data, ok := a.Value.Any().(Data); ok {
		a.Value = slog.AnyValue([]byte(data))
	}
	a.Value = a.Value.Resolve()
	if a.Value.Kind() == slog.KindGroup {
		if a.Key != "" {
			group += a.Key + "."
		}
		for _, inner := range a.Value.Group() {
			attrs = appendAttr(attrs, group, inner)
		}
		return attrs
	}
	if a.Key == "" && a.Value.Any() == nil {
		return attrs
	}
	a.Key = group + a.Key
	return append(attrs, a)
}

// event is a log record with access to its attributes by key.
type event struct {
	message string
	attrs   []slog.Attr
}

// has reports whether the event has the attribute.
func (e event) has(key string) bool {
	return slices.ContainsFunc(e.attrs, func(a slog.Attr) bool { return a.Key == key })
}

// get returns the attribute as text that fits on one line, or "" if it is missing.
func (e event) get(key string) string {
	for _, a := range e.attrs {
		if a.Key == key {
			return text(a.Value)
		}
	}
	return ""
}

// list returns an attribute that is a list of strings, or nil if it is missing.
func (e event) list(key string) []string {
	for _, a := range e.attrs {
		if l, ok := a.Value.Any().([]string); ok && a.Key == key {
			return l
		}
	}
	return nil
}

func text(v slog.Value) string {
	if b, ok := v.Any().([]byte); ok {
		return printable(string(b))
	}
	return printable(v.String())
}
