package dispatch

import (
	"context"
	"slices"
	"sync"
	"time"

	"reparto/internal/wire/loop"
	"reparto/internal/wire/portion"
)

// lateResults delivers the results of connected workers for tasks that this balancer does not hold. It
// repeats a result that fails while its worker is connected; afterwards the worker sends it elsewhere.
type lateResults struct {
	deliver func(context.Context, []LateResult) // sets their errors
	ready   chan struct{}                       // wakes run
	size    *portion.Size                       // the results of one call of deliver

	mu      sync.Mutex // guards what follows
	results []LateResult
	senders []resultSender // of each result
}

// resultSender is the session from which a result has come.
type resultSender interface {
	// delivered acknowledges a result unless it has an error, and reports whether the session lasts.
	delivered(r *LateResult) (connected bool)
}

func (s *session) delivered(r *LateResult) (connected bool) {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	if connected = s.d.sessions.has(s); connected && r.Err == nil {
		s.putAcks([]uint64{r.Token}, len(r.Output))
	}
	return connected
}

// usualDelivery stands for the time limit of a delivery, which is the store's own.
const usualDelivery = 10 * time.Second

func newLateResults(deliver func(context.Context, []LateResult)) *lateResults {
	return &lateResults{deliver: deliver, ready: make(chan struct{}, 1), size: portion.NewSize(1, maxLookup, usualDelivery)}
}

// add delivers a result soon. It does not block.
func (l *lateResults) add(from resultSender, r LateResult) {
	l.keep(from, r)
	loop.Wake(l.ready)
}

func (l *lateResults) keep(from resultSender, r LateResult) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.results, l.senders = append(l.results, r), append(l.senders, from)
}

// run delivers results until ctx ends.
func (l *lateResults) run(ctx context.Context) {
	var retry <-chan time.Time
	for pause := firstRetry; ; {
		select {
		case <-ctx.Done():
			return
		case <-l.ready:
		case <-retry:
		}
		if l.deliverAll(ctx) {
			retry, pause = nil, firstRetry
		} else {
			retry, pause = time.After(pause), min(2*pause, lastRetry)
		}
	}
}

// deliverAll returns false if some results must be tried again.
func (l *lateResults) deliverAll(ctx context.Context) (done bool) {
	l.mu.Lock()
	results, senders := l.results, l.senders
	l.results, l.senders = nil, nil
	l.mu.Unlock()
	l.deliverInParts(ctx, results)
	done = true
	for i, from := range senders {
		if from.delivered(&results[i]) && results[i].Err != nil {
			l.keep(from, results[i])
			done = false
		}
	}
	return done
}

// deliverInParts delivers fewer results at a time after a timeout. It tries no further part after one has timed out.
func (l *lateResults) deliverInParts(ctx context.Context, results []LateResult) {
	for len(results) > 0 {
		n, began := min(l.size.Get(), len(results)), time.Now()
		part, rest := results[:n], results[n:]
		l.deliver(ctx, part)
		i := slices.IndexFunc(part, func(r LateResult) bool { return portion.TimedOut(r.Err) })
		if i >= 0 {
			l.size.Note(n, time.Since(began), part[i].Err)
			for j := range rest {
				rest[j].Err = part[i].Err
			}
			return
		}
		l.size.Note(n, time.Since(began), nil)
		results = rest
	}
}
