package output

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"
)

// Handler is a slog.Handler that writes records to a task's stream, and passes them on.
type Handler struct {
	// Next gets the records that it is enabled for, and so does the stream.
	Next slog.Handler
	// StreamOf returns the stream for the context of a record; nil if there is none.
	StreamOf func(context.Context) *Stream
	// Bound is set if the handler belongs to one task. The stream then gets INFO and above in any
	// case, and a Handler inside Next does not repeat the line.
	Bound bool

	with []func(slog.Handler) slog.Handler // the calls of WithAttrs and WithGroup
}

type writtenKey struct{}

// Enabled implements slog.Handler.
func (h Handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.Bound && level >= slog.LevelInfo || h.Next.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (h Handler) Handle(ctx context.Context, r slog.Record) (err error) {
	if s := h.StreamOf(ctx); s != nil && ctx.Value(writtenKey{}) == nil {
		var line string
		line, err = h.format(ctx, r)
		s.Log(line)
		ctx = context.WithValue(ctx, writtenKey{}, true)
	}
	if h.Next.Enabled(ctx, r.Level) {
		err = errors.Join(err, h.Next.Handle(ctx, r))
	}
	return err
}

// format returns a line such as `INFO page resized width=640`.
func (h Handler) format(ctx context.Context, r slog.Record) (string, error) {
	var attrs strings.Builder
	var text slog.Handler = slog.NewTextHandler(&attrs, nil)
	for _, with := range h.with {
		text = with(text)
	}
	head := r.Level.String() + " " + r.Message
	r.Time, r.Level, r.Message = time.Time{}, slog.LevelInfo, ""
	err := text.Handle(ctx, r)
	return head + strings.TrimPrefix(attrs.String(), `level=INFO msg=""`), err
}

// WithAttrs implements slog.Handler.
func (h Handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return h.derive(func(next slog.Handler) slog.Handler { return next.WithAttrs(slices.Clone(attrs)) })
}

// WithGroup implements slog.Handler.
func (h Handler) WithGroup(name string) slog.Handler {
	return h.derive(func(next slog.Handler) slog.Handler { return next.WithGroup(name) })
}

func (h Handler) derive(with func(slog.Handler) slog.Handler) Handler {
	h.Next, h.with = with(h.Next), append(slices.Clip(h.with), with)
	return h
}
