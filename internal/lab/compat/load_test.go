//go:build unix

package compat

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"reparto/internal/test/testkit"
)

// load is a number of clients that each run one task after another. No task may fail.
type load struct {
	t       *testing.T
	done    map[string]*atomic.Int64 // by client
	stopped atomic.Bool
	running sync.WaitGroup
}

func newLoad(t *testing.T) *load {
	l := &load{t: t, done: map[string]*atomic.Int64{}}
	t.Cleanup(l.stop)
	return l
}

func (l *load) start(name string, run func(ctx context.Context, id string) error) {
	done := new(atomic.Int64)
	l.done[name] = done
	l.running.Go(func() {
		pace := time.NewTicker(20 * time.Millisecond)
		defer pace.Stop()
		for ; !l.stopped.Load(); <-pace.C {
			id := fmt.Sprint(strings.ReplaceAll(name, " ", "-"), "-", done.Load())
			ctx, cancel := context.WithTimeout(l.t.Context(), testkit.Patience)
			if err := run(ctx, id); err != nil && l.t.Context().Err() == nil {
				l.t.Errorf("task %s: %v", id, err)
			}
			cancel()
			done.Add(1)
		}
	})
}

// startSDK starts a client that has the program testdata/rolling/load.go run its tasks.
func (l *load) startSDK(name, program string, args ...string) {
	c := exec.CommandContext(l.t.Context(), program, args...)
	ids, verdicts := must(c.StdinPipe())(l.t), bufio.NewReader(must(c.StdoutPipe())(l.t))
	check(l.t, c.Start())
	l.t.Cleanup(func() { _ = c.Wait() }) // the end of the test kills it
	l.start(name, func(_ context.Context, id string) error {
		if _, err := fmt.Fprintln(ids, id); err != nil {
			return err
		}
		verdict, err := verdicts.ReadString('\n')
		if err == nil && verdict != "ok\n" {
			return errors.New(verdict)
		}
		return err
	})
}

// proceed waits until each client has run several more tasks.
func (l *load) proceed() {
	l.t.Helper()
	want := map[string]int64{}
	for name, done := range l.done {
		want[name] = done.Load() + 5
	}
	for name, done := range l.done {
		testkit.Eventually(l.t, name+" goes on", func() bool { return done.Load() >= want[name] || l.t.Failed() })
	}
	if l.t.Failed() {
		l.t.FailNow()
	}
}

// stop waits for the tasks that have begun.
func (l *load) stop() {
	l.stopped.Store(true)
	l.running.Wait()
}
