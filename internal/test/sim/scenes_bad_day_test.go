package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/worker"
)

// A callPool is four workers with four slots each, whose tasks take 4 s. So it finishes four tasks a second.
type callPool struct {
	*scene
	door, host *member     // where the callers and the workers connect
	broken     atomic.Bool // w0 fails each task at once

	started []startedCall // guarded by scene.mu
}

type startedCall struct{ number, worker int }

// playPools runs a script with the workers at the callers' balancer, and again with them behind the link.
func playPools(t *testing.T, script func(*callPool)) {
	for _, linked := range []bool{false, true} {
		t.Run(fmt.Sprint("linked=", linked), func(t *testing.T) {
			play(t, func(s *scene) {
				s.linked = linked
				p := &callPool{scene: s, door: s.balancer(0)}
				p.host = p.door
				if linked {
					p.host = s.balancer(1)
				}
				for w := range 4 {
					s.workerWith(p.host, fmt.Sprint("w", w), p.handlers(w))
				}
				time.Sleep(10 * time.Second) // the balancers learn of each other
				script(p)
				for _, m := range []*member{p.door, p.host} {
					_, err := m.server.Inspect()
					s.check(err)
				}
			})
		})
	}
}

func (p *callPool) handlers(w int) worker.Handlers {
	work := func(ctx context.Context, t worker.Task) ([]byte, error) {
		number, _ := strconv.Atoi(string(t.Payload))
		p.mu.Lock()
		p.started = append(p.started, startedCall{number, w})
		p.mu.Unlock()
		if w == 0 && p.broken.Load() {
			return nil, worker.Retry(errors.New("the model is missing"), 0)
		}
		sleep(ctx, 4*time.Second)
		return nil, ctx.Err()
	}
	remind := func(ctx context.Context, t worker.Task) ([]byte, error) {
		if _, err := work(ctx, t); err != nil {
			return nil, err
		}
		return nil, worker.Sleep(ctx, "pause", 72*time.Hour)
	}
	quick := func(context.Context, worker.Task) ([]byte, error) { return nil, nil }
	return worker.Handlers{"f": work, "quick": quick, "remind": remind, "run": func(ctx context.Context, t worker.Task) ([]byte, error) {
		if w == 0 && p.broken.Load() {
			return work(ctx, t)
		}
		if err := worker.Sleep(ctx, "pause", 5*time.Second); err != nil {
			return nil, err
		}
		return work(ctx, t)
	}}
}

// offer starts n tasks at a steady rate, and returns how many succeed. The pool forgets its earlier starts.
func (p *callPool) offer(n int, perSecond float64, run func(payload []byte) error) int {
	p.mu.Lock()
	p.started = nil
	p.mu.Unlock()
	var callers sync.WaitGroup
	var succeeded atomic.Int64
	for number := range n {
		callers.Go(func() {
			if run([]byte(strconv.Itoa(number))) == nil {
				succeeded.Add(1)
			}
		})
		time.Sleep(time.Duration(float64(time.Second) / perSecond))
	}
	callers.Wait()
	return int(succeeded.Load())
}

func (p *callPool) call(payload []byte) error {
	_, err := p.door.Submit(p.Context(), client.Task{
		Function: "f", Payload: payload, Timeout: 15 * time.Second, MaxAttempts: 1,
	})
	return err
}

func (p *callPool) starts() []startedCall {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.started)
}

// wantExactTurns checks a light load: each call succeeds in its order, and the workers follow each other.
func (p *callPool) wantExactTurns() {
	p.Helper()
	succeeded := p.offer(24, 2, p.call)
	starts := p.starts()
	for i, got := range starts {
		if want := (startedCall{i, (starts[0].worker + i) % 4}); got != want {
			p.Fatalf("the calls have started as %v", starts)
		}
	}
	if succeeded != 24 {
		p.Fatalf("%d of 24 calls have succeeded", succeeded)
	}
}

// wantWarnings checks how often the balancers have logged an overload and a failing worker, which must be w0.
func (p *callPool) wantWarnings(overloads, failing int) {
	p.Helper()
	log := p.host.log.String()
	if p.door != p.host {
		log += p.door.log.String()
	}
	for text, want := range map[string]int{
		"function is overloaded": overloads, "worker is failing": failing, `in a row" worker_id=w0`: failing,
	} {
		if got := strings.Count(log, text); got != want {
			p.Errorf("the logs have %q %d times, want %d", text, got, want)
		}
	}
}

func TestBadDay_LateCallsThatSucceed_KeepTheirOrder(t *testing.T) {
	playPools(t, func(p *callPool) {
		succeeded := p.offer(80, 7.9, p.call)
		inOrder := slices.IsSortedFunc(p.starts(), func(a, b startedCall) int { return a.number - b.number })
		if succeeded != 80 || !inOrder {
			p.Errorf("%d of 80 calls have succeeded, and started as %v", succeeded, p.starts())
		}
		p.wantWarnings(0, 0)
	})
}

func TestBadDay_TwiceTheCapacity_CallsSucceedAndNoWorkerIsBlamed(t *testing.T) {
	playPools(t, func(p *callPool) {
		p.wantExactTurns()
		if got := p.offer(720, 8, p.call); got < 295 {
			p.Errorf("%d calls have succeeded; the workers can finish 360, of which 60 in one time limit", got)
		}
		p.wantExactTurns()
		p.wantWarnings(1, 0)
	})
}

func TestBadDay_CallersOnlyHangUp_TheLogAsksForTheirTimeout(t *testing.T) {
	for _, scope := range []admin.Scope{0, admin.ScopeCluster} { // with the latter, calls are stored
		playPools(t, func(p *callPool) {
			p.setLimits(admin.FunctionLimits{MaxRunning: 100, Scope: scope})
			p.offer(400, 8, func(payload []byte) error {
				ctx, hangUp := context.WithCancel(p.Context())
				defer hangUp()
				defer time.AfterFunc(15*time.Second, hangUp).Stop()
				_, err := p.door.Submit(ctx, client.Task{Function: "f", Payload: payload})
				return err
			})
			p.wantWarnings(1, 0)
			if !strings.Contains(p.door.log.String()+p.host.log.String(), "let callers send their timeout") {
				p.Error("the logs lack the cure")
			}
		})
	}
}

func (p *callPool) setLimits(l admin.FunctionLimits) {
	l.Replace = true
	p.check(admin.New(p.door.Client).SetFunctionLimits(p.Context(), "f", l))
	time.Sleep(5 * time.Second) // the other balancer reads them
}

func TestBadDay_BrokenWorker_IsPassedOverAlsoUnderOverloadUntilItRecovers(t *testing.T) {
	playPools(t, func(p *callPool) {
		p.wantExactTurns()
		p.broken.Store(true)
		if got := p.offer(200, 2, p.call); got < 185 {
			p.Errorf("%d of 200 calls have succeeded", got)
		}
		if got := p.offer(720, 8, p.call); got < 225 {
			p.Errorf("%d calls have succeeded; the other workers can finish 270, of which 45 in one time limit", got)
		}
		p.broken.Store(false)
		p.offer(60, 2, p.call)
		p.wantExactTurns()
		p.wantWarnings(1, 1)
		p.host.log.WaitFor(p, `worker has recovered" worker_id=w0`)
	})
}

// The other workers are busy with a backlog, so only the held slots of the broken one can serve the quick calls in time.
func TestBadDay_SlotsAreHeld_TheWorkersOtherFunctionStillGetsThem(t *testing.T) {
	playPools(t, func(p *callPool) {
		p.wantExactTurns()
		p.broken.Store(true)
		var backlog sync.WaitGroup
		defer backlog.Wait()
		backlog.Go(func() { p.offer(240, 4, p.call) })
		time.Sleep(20 * time.Second)
		held := 0
		for range 40 {
			for w, err := range admin.New(p.host.Client).Workers(p.Context(), "") {
				p.check(err)
				if w.HeldSlots == w.Slots {
					held++
				}
			}
			_, err := p.door.Submit(p.Context(), client.Task{Function: "quick", Timeout: 500 * time.Millisecond})
			if err != nil {
				p.Error(err)
			}
			time.Sleep(time.Second)
		}
		if held < 10 {
			p.Errorf("all slots were held at only %d of 40 calls", held)
		}
	})
}

func TestBadDay_BrokenWorker_GetsFewAttemptsOfJobsAndRuns(t *testing.T) {
	for _, function := range []string{"f", "run"} {
		playPools(t, func(p *callPool) {
			p.broken.Store(true)
			succeeded := p.offer(100, 1, func(payload []byte) error {
				_, err := p.door.Run(p.Context(), client.DurableTask{Function: function, Payload: payload, MaxAttempts: 9})
				return err
			})
			if failed := len(p.starts()) - succeeded; succeeded != 100 || failed > 15 {
				p.Errorf("%s: %d of 100 have succeeded, and %d attempts have failed", function, succeeded, failed)
			}
			p.wantWarnings(0, 1)
		})
	}
}

// No run ends here, so only their waits show that the other workers are sound.
func TestBadDay_BacklogOfRunsThatSleep_BrokenWorkerGetsLessThanItsShare(t *testing.T) {
	playPools(t, func(p *callPool) {
		p.broken.Store(true)
		enqueue := func(payload []byte) error {
			_, err := p.door.Enqueue(p.Context(), client.DurableTask{Function: "remind", Payload: payload, MaxAttempts: 1})
			return err
		}
		p.offer(40, 2, enqueue)
		p.offer(120, 100, enqueue)
		time.Sleep(time.Minute)
		lost := slices.DeleteFunc(p.starts(), func(c startedCall) bool { return c.worker != 0 })
		if len(p.starts()) != 120 || len(lost) >= 30 {
			p.Errorf("the broken worker got %d of %d runs", len(lost), len(p.starts()))
		}
	})
}
