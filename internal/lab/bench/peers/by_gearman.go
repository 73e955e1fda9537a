package main

import (
	"context"
	"fmt"
	"sync"

	"reparto/internal/lab/bench/peers/gearman"
)

func completed(p gearman.Packet) (handle string, result []byte, err error) {
	if p.Kind != gearman.WorkComplete {
		return "", nil, fmt.Errorf("gearmand sent a packet of kind %d", p.Kind)
	}
	args, err := p.Args(2)
	if err != nil {
		return "", nil, err
	}
	return string(args[0]), args[1], nil
}

// pipelined is one connection with many tasks in flight. It sends all waiting tasks
// with one write, and matches results by the handle that the server assigned.
type pipelined struct {
	conn     *gearman.Conn
	out      *queue[pipelinedTask]
	onResult resultFunc

	mu      sync.Mutex
	unnamed []int          // slots of sent tasks that have no handle yet, in order
	slots   map[string]int // by handle
}

type pipelinedTask struct {
	slot    int
	payload []byte
}

func openGearmanPipelined(ctx context.Context, c config, onResult resultFunc) (way, error) {
	conn, err := gearman.Dial(ctx, c.Address)
	if err != nil {
		return way{}, err
	}
	ctx, cancel := context.WithCancel(ctx)
	g := &pipelined{conn: conn, out: newQueue[pipelinedTask](), onResult: onResult, slots: map[string]int{}}
	var wg sync.WaitGroup
	both := func(do func() error) {
		wg.Go(func() {
			if err := do(); err != nil && ctx.Err() == nil {
				onResult(-1, nil, err)
			}
		})
	}
	both(func() error { return g.out.drain(ctx, 1024, g.write) })
	both(g.read)
	return way{
		send: func(slot int, payload []byte) error {
			g.out.put(pipelinedTask{slot, payload})
			return nil
		},
		close: func() {
			cancel()
			_ = conn.Close()
			wg.Wait()
		},
	}, nil
}

func (g *pipelined) write(tasks []pipelinedTask) error {
	g.mu.Lock()
	for _, t := range tasks {
		g.unnamed = append(g.unnamed, t.slot)
	}
	g.mu.Unlock()
	for _, t := range tasks {
		g.conn.Put(gearman.SubmitJob, []byte(function), nil, t.payload)
	}
	return g.conn.Flush()
}

func (g *pipelined) read() error {
	for {
		p, err := g.conn.Next()
		if err != nil {
			return err
		}
		if p.Kind == gearman.JobCreated {
			g.mu.Lock()
			g.slots[string(p.Body)] = g.unnamed[0]
			g.unnamed = g.unnamed[1:]
			g.mu.Unlock()
			continue
		}
		handle, result, err := completed(p)
		if err != nil {
			return err
		}
		g.mu.Lock()
		slot, ok := g.slots[handle]
		delete(g.slots, handle)
		g.mu.Unlock()
		if !ok {
			return fmt.Errorf("gearmand answered %q, which nobody sent", handle)
		}
		g.onResult(slot, result, nil)
	}
}

// grabber is a worker that keeps several requests for tasks open. The common libraries keep one.
type grabber struct {
	conn  *gearman.Conn
	most  int
	grabs int // open requests for tasks
}

func workGearman(ctx context.Context, c config, ready func()) error {
	conn, err := gearman.Dial(ctx, c.Address)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	w := &grabber{conn: conn, most: 64}
	conn.Put(gearman.CanDo, []byte(function))
	w.grab()
	if err := conn.Flush(); err != nil {
		return err
	}
	for {
		p, err := conn.Next()
		if err != nil {
			return err
		}
		ready()
		if err := w.take(p); err != nil {
			return err
		}
	}
}

// grab requests as many tasks as the limit allows.
func (w *grabber) grab() {
	for ; w.grabs < w.most; w.grabs++ {
		w.conn.Put(gearman.GrabJob)
	}
}

// take handles a packet. It sends the answers once no more packets are waiting to be
// read.
func (w *grabber) take(p gearman.Packet) error {
	switch p.Kind {
	case gearman.Noop:
		w.grab()
	case gearman.NoJob:
		w.grabs--
		if w.grabs == 0 {
			w.conn.Put(gearman.PreSleep)
		}
	case gearman.JobAssign:
		args, err := p.Args(3)
		if err != nil {
			return err
		}
		w.conn.Put(gearman.WorkComplete, args[0], args[2])
		w.conn.Put(gearman.GrabJob)
	default:
		return fmt.Errorf("gearmand sent a packet of kind %d", p.Kind)
	}
	if w.conn.Pending() {
		return nil
	}
	return w.conn.Flush()
}
