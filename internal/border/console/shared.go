package console

import (
	"sync"
	"time"
)

// sharedUpdates lets the viewers of a page share its updates, so that their number hardly
// affects the balancer.
type sharedUpdates struct {
	mu     sync.Mutex
	since  time.Time // no update is older
	byPage map[pageKey]func() (*cells, error)
}

// pageKey has everything on which the cells of a page depend, if its viewers may observe.
type pageKey struct {
	path, language string
	principal      string // with all its rights, which a reload may change
}

// get returns the cells of p that another viewer has loaded within maxAge, or else calls load.
// The cells must not be modified.
func (s *sharedUpdates) get(p *pageData, maxAge time.Duration, load func() (*cells, error)) (*cells, error) {
	if !p.May.Observe { // the caller sees only its own tasks
		return load()
	}
	key := pageKey{p.Path, p.Lang, p.Caller.String()}
	s.mu.Lock()
	if time.Since(s.since) > maxAge {
		s.since, s.byPage = time.Now(), map[pageKey]func() (*cells, error){}
	}
	update, found := s.byPage[key]
	if !found {
		update = sync.OnceValues(load)
		s.byPage[key] = update
	}
	s.mu.Unlock()
	now, err := update()
	if err != nil && found { // the other viewer may have disconnected
		return load()
	}
	return now, err
}
