package conformance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"reparto/internal/lab/conformance/script"
)

// scene is one run of one row. The row's goroutine owns all its state: other goroutines
// post functions, which the row runs while it waits. So a row reads from top to bottom and
// needs no locks.
type scene struct {
	ctx      context.Context
	cancel   context.CancelFunc
	timeout  time.Duration
	stretch  int64
	inbox    chan func()
	running  sync.WaitGroup
	cleanups []func()
	began    time.Time
	notes    []note
	dir      string
	command  []string // of the driver

	driver     driver
	balancer   balancer
	connection script.Connection // for start and connect
}

// note is a line of the transcript. Its value is formatted only if the row fails.
type note struct {
	at    time.Duration
	from  string
	value any
}

// failure is the panic that ends a row.
type failure string

func newScene(ctx context.Context, timeout time.Duration, stretch int64) *scene {
	x := &scene{timeout: timeout, stretch: stretch, inbox: make(chan func(), 256), began: time.Now()}
	x.ctx, x.cancel = context.WithCancel(ctx)
	return x
}

// play starts the driver, runs the row, and stops everything that they started.
func (x *scene) play(command []string, row func(*scene)) (err error) {
	defer func() {
		x.cancel()
		for _, cleanup := range slices.Backward(x.cleanups) {
			cleanup()
		}
		x.running.Wait()
		switch p := recover().(type) {
		case nil:
		case failure:
			err = errors.New(string(p) + x.transcript())
		default:
			panic(p)
		}
	}()
	x.dir, err = os.MkdirTemp("", "conform")
	x.ok(err)
	x.cleanup(func() { _ = os.RemoveAll(x.dir) }) // it does not affect the verdict
	x.command = command
	x.launch(command)
	row(x)
	return nil
}

// inNewProcess plays the rest of a row with another process of the driver, and another balancer.
func (x *scene) inNewProcess(rest func(*scene)) {
	if err := newScene(x.ctx, x.timeout, x.stretch).play(x.command, rest); err != nil {
		panic(failure(err.Error() + "\nbefore, in the first process:"))
	}
}

func (x *scene) cleanup(f func()) { x.cleanups = append(x.cleanups, f) }

// post passes f to the row's goroutine. Only other goroutines may call it.
func (x *scene) post(f func()) {
	select {
	case x.inbox <- f:
	case <-x.ctx.Done():
	}
}

// within handles events until the condition holds, or returns false after limit.
func (x *scene) within(limit time.Duration, holds func() bool) bool {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for !holds() {
		select {
		case f := <-x.inbox:
			f()
		case <-timer.C:
			return false
		case <-x.ctx.Done():
			x.ok(x.ctx.Err())
		}
	}
	return true
}

// until handles events until the condition holds, and fails the row after the timeout.
func (x *scene) until(what string, holds func() bool) {
	x.check(x.within(x.timeout, holds), "waited %v for %s", x.timeout, what)
}

// observe gives the SDK time to do something that it must not do. On a busy machine a
// fault may go unnoticed, but a correct SDK never fails because of it.
func (x *scene) observe() { x.within(150*time.Millisecond, func() bool { return false }) }

// millis returns a time for a timed row, which is longer each time the row is repeated.
func (x *scene) millis(ms int64) int64 { return ms * x.stretch }

func duration(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

// check fails the row unless ok is true.
func (x *scene) check(ok bool, format string, args ...any) {
	if !ok {
		panic(failure(fmt.Sprintf("%.600s", fmt.Sprintf(format, args...))))
	}
}

func (x *scene) ok(err error) { x.check(err == nil, "%v", err) }

func equal[T any](x *scene, what string, got, want T) {
	x.check(reflect.DeepEqual(got, want), "%s: got %#v, want %#v", what, got, want)
}

// next waits until the queue has an element, and removes it.
func next[T any](x *scene, what string, queue *[]T) T {
	x.until(what, func() bool { return len(*queue) > 0 })
	first := (*queue)[0]
	*queue = (*queue)[1:]
	return first
}

func (x *scene) note(from string, value any) {
	const kept = 40
	x.notes = append(x.notes[max(len(x.notes)-kept+1, 0):], note{time.Since(x.began), from, value})
}

func (x *scene) transcript() string {
	var b strings.Builder
	for _, n := range x.notes {
		fmt.Fprintf(&b, "\n  %7.3f %-8s %.240s", n.at.Seconds(), n.from, fmt.Sprint(n.value))
	}
	return b.String()
}
