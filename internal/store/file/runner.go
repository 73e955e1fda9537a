package file

import "sync"

// runner runs functions one after another in the same goroutine. A new goroutine for each
// Write would grow its stack each time, which is a tenth of the cost of a small Enqueue.
// The zero value works. The store's token guards it.
type runner struct {
	work chan func()
	done sync.WaitGroup // the goroutine
}

// start runs f once the previous function has returned. It does not wait for either. The
// goroutine ends when stop is closed, and f may then never run.
func (r *runner) start(stop <-chan struct{}, f func()) {
	if r.work == nil {
		r.work = make(chan func(), 1)
		r.done.Go(func() { r.run(stop) })
	}
	select {
	case r.work <- f:
	case <-stop:
	}
}

func (r *runner) run(stop <-chan struct{}) {
	for {
		select {
		case f := <-r.work:
			f()
		case <-stop:
			return
		}
	}
}
