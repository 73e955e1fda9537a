package output

import (
	"context"
	"slices"
	"strings"
	"sync"
)

// Recorder keeps the output of a handler that a test calls without a worker. A nil Recorder drops it.
type Recorder struct {
	mu       sync.Mutex
	recorded Recorded
}

// Recorded is what a Recorder has got so far.
type Recorded struct {
	Data    []byte
	Lines   []string
	Percent float64
	Message string
}

type recorderKey struct{}

// In returns a context in which RecorderIn finds r.
func (r *Recorder) In(ctx context.Context) context.Context {
	return context.WithValue(ctx, recorderKey{}, r)
}

// RecorderIn returns the Recorder of a context, or nil.
func RecorderIn(ctx context.Context) *Recorder {
	r, _ := ctx.Value(recorderKey{}).(*Recorder)
	return r
}

func (r *Recorder) change(f func(*Recorded)) {
	if r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		f(&r.recorded)
	}
}

// Emit records data.
func (r *Recorder) Emit(data []byte) {
	r.change(func(to *Recorded) { to.Data = append(to.Data, data...) })
}

// Log records each line of text.
func (r *Recorder) Log(text string) {
	r.change(func(to *Recorded) {
		to.Lines = append(to.Lines, strings.Split(strings.TrimSuffix(text, "\n"), "\n")...)
	})
}

// Write is Log for a slog.Handler.
func (r *Recorder) Write(p []byte) (int, error) {
	r.Log(string(p))
	return len(p), nil
}

// Progress records a report in place of the one before.
func (r *Recorder) Progress(percent float64, message string) {
	r.change(func(to *Recorded) { to.Percent, to.Message = percent, message })
}

// Recorded returns a copy of what r has got.
func (r *Recorder) Recorded() (all Recorded) {
	r.change(func(from *Recorded) {
		all = Recorded{slices.Clone(from.Data), slices.Clone(from.Lines), from.Percent, from.Message}
	})
	return all
}
