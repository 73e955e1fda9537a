package smallfile

import (
	"context"
	"errors"
	"maps"
	"time"
)

// Content is the text of a file, or why it can't be read.
type Content struct{ Text, Problem string }

// ContentOf returns the result of reading a file as a Content.
func ContentOf(text []byte, err error) Content {
	if err != nil {
		return Content{Problem: err.Error()}
	}
	return Content{Text: string(text)}
}

// Err returns why the file can't be read, or nil.
func (c Content) Err() error {
	if c.Problem == "" {
		return nil
	}
	return errors.New(c.Problem)
}

// Snapshot is the content of files at one time, by name.
type Snapshot map[string]Content

// Watcher finds changes in several files that belong together.
type Watcher struct {
	// Known names the files, with the content that is in force or was refused.
	Known Snapshot
	// Read reads a file. It must not block.
	Read func(name string) ([]byte, error)

	previous Snapshot // what the last check saw
}

// Check reads the files. It returns their content if that differs from Known and the last check
// saw the same, and otherwise nil: half a file may be valid and mean something else. The content
// that it returns becomes Known.
func (w *Watcher) Check() Snapshot {
	now := make(Snapshot, len(w.Known))
	for name := range w.Known {
		now[name] = ContentOf(w.Read(name))
	}
	settled := maps.Equal(now, w.previous)
	if w.previous = now; !settled || maps.Equal(now, w.Known) {
		return nil
	}
	w.Known = now
	return now
}

// Watch checks one file at every interval until ctx ends, beginning with the known content. It
// calls changed with each new content, or with the error if the file can't be read.
func Watch(ctx context.Context, name string, known []byte, every time.Duration, changed func(text []byte, err error)) {
	w := Watcher{Known: Snapshot{name: {Text: string(known)}}, Read: ReadAgain}
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if now := w.Check(); now != nil {
			changed([]byte(now[name].Text), now[name].Err())
		}
	}
}
