package sim

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"reparto/internal/test/testkit/memnet"
)

// A process is a balancer or a worker, with a supervisor that starts it again after each exit.
type process struct {
	name string
	run  func(*life)
	life atomic.Pointer[life] // the latest
}

// processNumber returns the number in the name of a process.
func processNumber(name string) int { return int(name[1] - '0') }

// processOf returns the name of the process that has a worker's ID.
func processOf(workerID string) string {
	name, _, _ := strings.Cut(workerID, ".")
	return name
}

// A life is one run of a process. Its goroutines can't be killed. So kill cuts them off from all
// others, and they end unseen.
type life struct {
	name string // of its process
	// These are set for a balancer, and the history's mutex guards them.
	ended        moment // when it began to end, or never
	backlogReads []backlogRead
	reopening    *fault // while it starts again because the store has gone back

	ctx    context.Context // ends with SIGTERM
	stop   context.CancelFunc
	host   *memnet.Host
	frozen memnet.Gate // holds up all that the process does beside the network
	killed chan struct{}
	exited chan struct{} // closed when its main function has returned
	ready  func()        // ends the fault that the end of the previous life began
	// replaced makes the supervisor start the next life beside this one. The sender must end this one.
	replaced chan struct{}

	mu      sync.Mutex // guards what follows
	down    *fault     // set once the life is ending
	pause   time.Duration
	dead    bool
	onDeath func()
}

// supervise runs p until the world ends.
func (w *world) supervise(p *process) {
	ready := func() {}
	for w.ctx.Err() == nil {
		l := &life{name: p.name, ended: never, host: w.network.Host(), killed: make(chan struct{}), ready: ready, pause: time.Second}
		l.ctx, l.stop = context.WithCancel(w.ctx)
		l.exited, l.replaced = make(chan struct{}), make(chan struct{})
		p.life.Store(l)
		w.processes.Go(func() {
			defer close(l.exited)
			defer l.stop()
			p.run(l)
		})
		select {
		case <-l.exited:
		case <-l.killed:
		case <-l.replaced:
			continue
		}
		l.host.Kill()
		down, pause := l.ending(w.history, p.name, 0)
		previous := ready
		ready = sync.OnceFunc(func() { previous(); w.history.heal(down) })
		sleep(w.ctx, pause)
	}
}

// ending records that the process goes down, unless it does already. The next life begins after
// the pause that it returns.
func (l *life) ending(h *history, name string, pause time.Duration) (*fault, time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.down == nil {
		l.down, l.pause = h.begin(down, name), max(pause, 10*time.Millisecond)
		if !l.down.hitsWorker() {
			h.locked(func() { l.ended, h.takeovers = l.down.from, append(h.takeovers, l.down.from) })
		}
	}
	return l.down, l.pause
}

func (l *life) kill() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.dead {
		return
	}
	l.dead = true
	l.host.Kill()
	if l.onDeath != nil {
		l.onDeath()
	}
	close(l.killed)
	l.stop()
}

// atDeath sets what kill does after it has cut the network. It returns false if that is past.
func (l *life) atDeath(f func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.onDeath = f
	return !l.dead
}

// hasDied is isDead, but lets a kill that is under way end first. A process may have noticed that its
// network is cut, and must not store what follows from that.
func (l *life) hasDied() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dead
}

func (l *life) isDead() bool {
	select {
	case <-l.killed:
		return true
	default:
		return false
	}
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
