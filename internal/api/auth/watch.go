package auth

import (
	"context"
	"sync"
	"time"

	"reparto/internal/host/smallfile"
)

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
	if found := d.files.Check(); found != nil {
		d.take(found)
	}
}

// take puts found in force, even if the files have changed again since.
func (d *Directory) take(found smallfile.Snapshot) {
	r, seen, err := read(d.path, found)
	d.files.Known = seen
	if err != nil {
		d.opt.Log.Error("the file of principals can't be used; what was in force stays", "error", err)
		return
	}
	d.mu.Lock()
	d.replace(r)
	d.mu.Unlock()
	d.opt.Log.Info("principals changed", "file", d.path, "principals", len(r.byName))
}
