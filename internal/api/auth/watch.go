package auth

import (
	"context"
	"maps"
	"sync"
	"time"
)

// lookout holds what the files contained at earlier checks.
type lookout struct {
	seen snapshot // the content that is in force or was refused
	next snapshot // a different content seen at the last check; nil: none
}

// Run checks the files every Options.Interval and fetches keys at once and then every
// ten minutes, until ctx ends; then it returns nil. If a file can't be used, the old
// content stays in force and the error is logged once. Call Run only once.
func (d *Directory) Run(ctx context.Context) error {
	var fetches sync.WaitGroup
	defer fetches.Wait()
	tick := time.NewTicker(d.opt.Interval)
	defer tick.Stop()
	for {
		for _, url := range d.due(time.Now()) {
			fetches.Go(func() { _ = d.fetch(ctx, url, time.Now()) }) // fetch logs its errors
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			d.lookAgain()
		}
	}
}

// lookAgain puts new content of the files in force.
func (d *Directory) lookAgain() {
	if found := d.settled(); found != nil {
		d.take(found)
	}
}

// settled returns the new content of the files if the last check saw the same, else
// nil. One check is not enough: half a file may be valid and mean something else.
func (d *Directory) settled() snapshot {
	now := snapshot{}
	for path := range d.look.seen {
		now.read(path) // becoming unreadable is a change too
	}
	switch {
	case maps.Equal(now, d.look.seen):
		d.look.next = nil
		return nil
	case !maps.Equal(now, d.look.next):
		d.look.next = now
		return nil
	}
	return now
}

// take puts found in force, even if the files have changed again since.
func (d *Directory) take(found snapshot) {
	r, seen, err := read(d.path, found)
	d.look = lookout{seen: seen}
	if err != nil {
		d.opt.Log.Error("the file of principals can't be used; what was in force stays", "error", err)
		return
	}
	d.mu.Lock()
	d.replace(r)
	d.mu.Unlock()
	d.opt.Log.Info("principals changed", "file", d.path, "principals", len(r.byName))
}
