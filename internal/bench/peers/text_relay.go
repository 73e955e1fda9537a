package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"sync"

	"reparto/internal/test/testkit/freeport"
)

// lineRelay measures the pure cost of forwarding lines. It sends tasks to the workers
// in turn, and returns a worker's answers in the order of its tasks. It has no checks,
// limits or logs, and does not reassign tasks.
type lineRelay struct {
	// most is the maximum number of unanswered tasks of a worker. For old workers it
	// must be 1, because they may lose a task that arrives before their answer.
	most int

	mu      sync.Mutex
	free    []*relayWorker // the next worker comes first
	waiting []relayTask    // tasks that wait for a free worker
}

type relayTask struct {
	client net.Conn
	line   []byte // without its verb
}

type relayWorker struct {
	conn  net.Conn
	mu    sync.Mutex // keeps owed in the order of the writes
	owed  chan net.Conn
	lines []byte
}

// maxOwed is high enough to be no limit in practice.
const maxOwed = 1 << 16

// lockStep is the kind of relay that sends each worker one task at a time.
const lockStep = "lock-step"

// runTextRelay runs the relay and reports its addresses for clients and workers.
func runTextRelay(ctx context.Context, c config, onResult say) error {
	r := lineRelay{most: maxOwed}
	if c.Kind == lockStep {
		r.most = 1
	}
	var doors []net.Listener
	for range 2 {
		address, err := freeport.Find()
		if err != nil {
			return err
		}
		door, err := net.Listen("tcp", address)
		if err != nil {
			return err
		}
		defer door.Close()
		doors = append(doors, door)
	}
	for i, serve := range []func(net.Conn) error{r.serveClient, r.serveWorker} {
		go func() { // this goroutine and those below end with the process
			for {
				conn, err := doors[i].Accept()
				if err != nil {
					return
				}
				go func() {
					_ = serve(conn) // the peer has disconnected
					_ = conn.Close()
				}()
			}
		}()
	}
	onResult("listening", []string{doors[0].Addr().String(), doors[1].Addr().String()})
	<-ctx.Done()
	return nil
}

func (r *lineRelay) serveClient(conn net.Conn) error {
	in := bufio.NewReader(conn)
	for {
		line, err := in.ReadSlice('\n')
		if err != nil {
			return err
		}
		t := relayTask{conn, bytes.TrimPrefix(line, []byte("TASK"))}
		if w := r.place(t); w != nil {
			if err := w.assign(t); err != nil {
				return err
			}
		}
	}
}

// place returns a worker for the task, or nil after it has queued the task.
func (r *lineRelay) place(t relayTask) *relayWorker {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.free) == 0 {
		t.line = bytes.Clone(t.line)
		r.waiting = append(r.waiting, t)
		return nil
	}
	w := r.free[0]
	r.free = r.free[1:]
	if r.most > 1 {
		r.free = append(r.free, w)
	}
	return w
}

// next returns the next waiting task for a worker that has just answered, if there is
// one.
func (r *lineRelay) next(w *relayWorker) (t relayTask) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.most > 1: // it is always in the list of free workers
	case len(r.waiting) > 0:
		t = r.waiting[0]
		r.waiting = r.waiting[1:]
	default:
		r.free = append(r.free, w)
	}
	return t
}

func (w *relayWorker) assign(t relayTask) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.owed <- t.client
	w.lines = append(append(w.lines[:0], "ASSIGN_TASK"...), t.line...)
	_, err := w.conn.Write(w.lines)
	return err
}

func (r *lineRelay) serveWorker(conn net.Conn) error {
	in := bufio.NewReader(conn)
	line, err := in.ReadSlice('\n')
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(conn, "ACK%s", bytes.TrimPrefix(line, []byte("REGISTER"))); err != nil {
		return err
	}
	w := &relayWorker{conn: conn, owed: make(chan net.Conn, maxOwed)}
	r.mu.Lock()
	r.free = append(r.free, w)
	r.mu.Unlock()
	for {
		line, err := in.ReadSlice('\n')
		if err != nil {
			return err
		}
		client := <-w.owed
		if t := r.next(w); t.client != nil {
			if err := w.assign(t); err != nil {
				return err
			}
		}
		// TASK_RESULT becomes RESULT.
		if _, err := client.Write(bytes.TrimPrefix(line, []byte("TASK_"))); err != nil {
			return err
		}
	}
}
