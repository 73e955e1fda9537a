package memnet

import "sync"

// Gate holds goroutines up while it is shut. The zero value is open.
type Gate struct {
	mu     sync.Mutex // guards what follows
	shut   int
	opened chan struct{} // closed when shut returns to 0
}

// Shut shuts the gate until all functions that Shut has returned were called, each once.
func (g *Gate) Shut() (open func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.shut++; g.shut == 1 {
		g.opened = make(chan struct{})
	}
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.shut--; g.shut == 0 {
			close(g.opened)
		}
	}
}

// Pass blocks while the gate is shut. It returns false if abort is closed meanwhile.
func (g *Gate) Pass(abort <-chan struct{}) bool {
	g.mu.Lock()
	shut, opened := g.shut > 0, g.opened
	g.mu.Unlock()
	if !shut {
		return true
	}
	select {
	case <-opened:
		return true
	case <-abort:
		return false
	}
}

// IsShut reports whether Pass would block.
func (g *Gate) IsShut() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.shut > 0
}
