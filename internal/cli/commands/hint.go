package commands

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/cli/display"
	"reparto/internal/wire/loop"
)

// hintAfter is how long a command waits for outcomes before it looks whether a worker
// offers the function.
const hintAfter = 2 * time.Second

// hints prints that no worker offers a function.
type hints struct {
	client  *client.Client
	admin   *admin.Admin
	stderr  io.Writer // for several goroutines
	program string
}

// inBackground starts do in a goroutine. The returned function ends its context, and
// blocks until it has returned.
func inBackground(ctx context.Context, do func(ctx context.Context)) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { do(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// noWorker prints once, after a time, that no worker offers the function, unless one does
// or the balancer does not answer that, for example for lack of rights. It returns early
// when ctx ends.
func (h *hints) noWorker(ctx context.Context, after time.Duration, function string) {
	if !loop.Sleep(ctx, after) {
		return
	}
	v := h.admin.BalancerView()
	for f, err := range v.Functions(ctx) {
		if err != nil || f.Name == function && f.Workers > 0 {
			return
		}
	}
	where, all := "", ""
	if of := v.Coverage(); len(of.Unasked)+len(of.Linked) > 0 {
		where = " at balancer " + display.Clean(of.Node)
		if len(of.Unasked) > 0 {
			all = " --cluster"
		}
	}
	if ctx.Err() == nil {
		// An error on standard error can't be reported.
		_, _ = fmt.Fprintf(h.stderr, "no worker offers the function %s%s yet, so its tasks wait: start a worker for it; '%s functions%s' lists those on offer\n", display.Clean(function), where, h.program, all)
	}
}

// maxHinted is how many tasks queued looks at.
const maxHinted = 100

// queued does the same as noWorker for the functions of enqueued tasks that are queued.
func (h *hints) queued(ctx context.Context, after time.Duration, ids []string) {
	if !loop.Sleep(ctx, after) {
		return
	}
	seen := map[string]bool{}
	for _, id := range ids[:min(len(ids), maxHinted)] {
		t, err := h.client.Get(ctx, id)
		if err == nil && t.State == client.Queued && !seen[t.Function] {
			seen[t.Function] = true
			h.noWorker(ctx, 0, t.Function)
		}
	}
}

// lockedWriter lets several goroutines write to w.
type lockedWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (l *lockedWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.w.Write(p)
}
