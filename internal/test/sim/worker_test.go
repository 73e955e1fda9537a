package sim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"reparto/gen/reason"
	"reparto/internal/wire/dial"
	"reparto/worker"
)

// A script is what the handlers of a task do.
type script struct {
	Takes     time.Duration
	Outlasts  time.Duration // how long a handler goes on after its context has ended
	Retries   int           // how many attempts ask for another one
	Snoozes   bool          // the first attempt does
	Declines  bool          // the first attempt answers NOT_BEGUN; only for a call that streams
	Broken    bool          // it fails until the operator has retried it
	Message   int           // bytes of a failure's message
	Items     int           // of output
	ItemSize  int
	Moves     []move
	SavesLate bool // a handler that has outlasted its context tries another step
}

func (w *world) newWorker(number int) *process {
	p, plan := &process{name: fmt.Sprintf("w%d", number)}, w.plan.Workers[number]
	var lives atomic.Int32
	p.run = func(l *life) {
		handlers := worker.Handlers{}
		if w.plan.has(newLives) {
			handlers = w.cartHandlers(l)
		}
		for _, name := range append([]string{plain, callback, tick}, w.plan.Functions...) {
			handlers[name] = func(ctx context.Context, t worker.Task) ([]byte, error) { return w.handle(ctx, t, p.name, l) }
		}
		o := worker.Options{
			ID: fmt.Sprintf("%s.%d", p.name, lives.Add(1)), Slots: plan.Slots, Prefetch: plan.Prefetch, DrainTimeout: cmp.Or(plan.DrainTimeout, 5*time.Second),
			Log: slog.New(logHandler{history: w.history, life: l}), Reconnecting: true,
			RetryWhileRunning: w.plan.retryWhileRunning(handlers),
		}
		token, _ := dial.Token(w.token("workers"), proxyAddress)
		options := append(worker.DialOptions(nil), w.dialer(l.host, o.ID), token, grpc.WithChainStreamInterceptor(w.tapStreams(p, l), l.freezeStream))
		l.ready()
		if w.plan.has(relays) {
			defer w.serveRelayed(l, o.ID, plan.Serves)()
		}
		if plan.Serves == everyBalancer {
			_ = worker.RunAll(l.ctx, worker.Balancers{Target: "localhost:9090", DialOptions: options, Resolver: w}, handlers, o)
			return
		}
		conn, err := grpc.NewClient(w.addressOf(plan.Serves), options...)
		if err != nil {
			panic(err)
		}
		defer conn.Close()
		_ = worker.Run(l.ctx, conn, handlers, o) // the log has the reason
	}
	return p
}

// LookupNetIP returns the addresses of all balancers.
func (w *world) LookupNetIP(context.Context, string, string) (all []netip.Addr, _ error) {
	for _, b := range w.balancers {
		all = append(all, netip.MustParseAddrPort(b.address).Addr())
	}
	return all, nil
}

// freezeStream makes a frozen worker read, once it thaws, the message that arrived meanwhile.
func (l *life) freezeStream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, o ...grpc.CallOption) (grpc.ClientStream, error) {
	l.frozen.Pass(ctx.Done())
	s, err := open(ctx, desc, cc, method, o...)
	return frozenStream{s, l}, err
}

type frozenStream struct {
	grpc.ClientStream
	life *life
}

func (s frozenStream) RecvMsg(m any) error {
	defer s.life.frozen.Pass(s.life.killed)
	return s.ClientStream.RecvMsg(m)
}

func (s frozenStream) SendMsg(m any) error {
	s.life.frozen.Pass(s.life.killed)
	return s.ClientStream.SendMsg(m)
}

var errKilled = errors.New("the process was killed")

// handle is the handler of all functions.
func (w *world) handle(ctx context.Context, t worker.Task, name string, l *life) (result []byte, err error) {
	if l.isDead() {
		return nil, errKilled
	}
	if apart, rehearses := w.history.rehearsal(t, name); rehearses {
		defer w.findings.checkRehearsal(apart)
		return nil, apart.run(ctx, ctx)
	}
	a, st, broken := w.history.started(t, name)
	s, run := st.script, runOf(ctx)
	w.history.locked(func() { a.run = run })
	noted := context.AfterFunc(ctx, func() { w.history.locked(func() { a.cancelled = w.history.now() }) })
	defer func() {
		noted()
		l.frozen.Pass(l.killed)
		w.history.locked(func() { a.to, a.result = w.history.now(), string(result) })
	}()
	alive, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	w.processes.Go(func() {
		select {
		case <-l.killed:
			stop()
		case <-alive.Done():
		}
	})
	if s.Declines && t.Attempt == 1 {
		return nil, worker.Fail(string(reason.NotBegun), errors.New("not ready"))
	}
	if err := (mover{w.history, st, t.Attempt}).run(ctx, alive); err != nil {
		return nil, err
	}
	if !work(ctx, alive, s, t.Attempt) {
		if sleep(alive, s.Outlasts) && s.SavesLate {
			_ = mover{w.history, st, t.Attempt}.make(alive, move{Kind: step, Name: "after the end"}) // the history has the error
		}
		return nil, errors.Join(ctx.Err(), alive.Err())
	}
	switch failure := errors.New(strings.Repeat("x", s.Message+1)); {
	case s.Snoozes && t.Attempt == 1:
		return nil, worker.Snooze(3 * time.Second)
	case broken:
		return nil, worker.Fail("BROKEN", failure)
	case t.Attempt <= s.Retries:
		return nil, worker.Retry(failure, 0)
	}
	return resultOf(t.ID, t.Attempt), nil
}

// work spends the script's time, and sends its output meanwhile. It returns false if ctx or alive ends.
func work(ctx, alive context.Context, s script, attempt int) bool {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(alive, stop)()
	step := s.Takes / time.Duration(s.Items+1)
	for i := range s.Items {
		if !sleep(ctx, step) || worker.Emit(ctx, itemOf(s, attempt, i)) != nil {
			return false
		}
	}
	return sleep(ctx, step)
}

func resultOf(id string, attempt int) []byte { return fmt.Appendf(nil, "%s#%d", id, attempt) }

func itemOf(s script, attempt, i int) []byte {
	return append(fmt.Appendf(nil, "%d:%d;", attempt, i), bytes.Repeat([]byte{' '}, s.ItemSize)...)
}
