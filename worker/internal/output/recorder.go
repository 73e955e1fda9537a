package output

import (
	"context"
	"slices"
	"strings"
	"sync"
)

// Recorder keeps the output of a handler that a test calls without a worker. A nil Recorder drops it.
type Recorder struct {
	mu sync.Mutex
	// recorded lacks Data, which is in items.
	recorded Recorded
	items    []recordedItem
	// latest has the source of each step's last item.
	latest map[string]*Source
}

type recordedItem struct {
	from *Source // nil outside steps
	data []byte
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

// Emit records data. It voids what an earlier call of the same step has emitted, as a reader would discard that.
func (r *Recorder) Emit(from *Source, data []byte) {
	r.change(func(*Recorded) {
		r.items = append(r.items, recordedItem{from, slices.Clone(data)})
		if from == nil {
			return
		}
		if r.latest == nil {
			r.latest = map[string]*Source{}
		}
		r.latest[from.Step] = from
	})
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
		all = Recorded{nil, slices.Clone(from.Lines), from.Percent, from.Message}
		for _, item := range r.items {
			if item.from == nil || r.latest[item.from.Step] == item.from {
				all.Data = append(all.Data, item.data...)
			}
		}
	})
	return all
}
