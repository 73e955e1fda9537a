package sim

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

const month = 30 * 24 * time.Hour

// A fleet is a scene whose balancers are replaced one by one. Each has a worker that ends together with it, as in an
// application that embeds the balancer.
type fleet struct {
	*scene
	members []*member
	started int // how many balancers have started

	reminders, runs []string // the delayed jobs, and the runs that wait for a signal
}

func newFleet(s *scene, size int) *fleet {
	s.options.Dispatch.Balance.SharedFate = true
	f := &fleet{scene: s}
	for range size {
		f.members = append(f.members, f.start())
	}
	return f
}

// start starts a balancer under a new name, and leaves a reminder and a waiting run in its node journal.
func (f *fleet) start() *member {
	m := f.balancer(f.started)
	f.started++
	w := f.workerWith(m, fmt.Sprint("w", f.started), worker.Handlers{"remind": f.sleeper("done"), "approve": f.approve})
	context.AfterFunc(m.ctx, w.kill)
	ids := f.enqueueAll(m, []client.DurableTask{
		{Function: "remind", Payload: []byte("0s"), Delay: month},
		{Function: "approve"},
	})
	f.reminders, f.runs = append(f.reminders, ids[0]), append(f.runs, ids[1])
	time.Sleep(3 * time.Second) // simulated: the run begins to wait, and the balancers see each other
	return m
}

// approve waits for a signal. Its step before that must run once.
func (f *fleet) approve(ctx context.Context, t worker.Task) ([]byte, error) {
	_, err := worker.Step(ctx, "ask", func(context.Context) ([]byte, error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.scene.runs[t.ID]++
		return nil, nil
	})
	if err != nil {
		return nil, err
	}
	return worker.Receive(ctx, "answer", "approval")
}

// replaceOldest starts a balancer, and then stops the oldest one.
func (f *fleet) replaceOldest() {
	old := f.members[0]
	f.members = append(f.members[1:], f.start())
	old.stop()
	if err := old.exit(); !old.isDead() {
		f.check(err)
	}
	time.Sleep(20 * time.Second) // simulated: the others adopt, also after a kill
}

// aroundNextMerge replaces balancers until one merges journals, and passes that write to around. It returns after the
// adoptions.
func (f *fleet) aroundNextMerge(around func(stopping *member, write func())) {
	f.Helper()
	for range 10 {
		old, reached := f.members[0], false
		hook := func(write func()) {
			reached = true
			around(old, write)
		}
		old.store.aroundMerge.Store(&hook)
		if f.replaceOldest(); reached {
			return
		}
	}
	f.Fatal("no balancer has merged its journals")
}

func (f *fleet) newest() *member { return f.members[len(f.members)-1] }

func (f *fleet) stored(id string) *task.Record {
	f.Helper()
	r, err := f.store.Get(f.Context(), id)
	f.check(err)
	return r
}

// journalsWithTasks returns how many node journals have reminders.
func (f *fleet) journalsWithTasks() int {
	journals := map[uint32]bool{}
	for _, id := range f.reminders {
		journals[f.stored(id).Journal.ID] = true
	}
	return len(journals)
}

// finish lets all tasks end. Each must run once, except for the cancelled ones.
func (f *fleet) finish(cancelled map[string]bool) {
	f.Helper()
	for _, id := range f.reminders {
		if r := f.stored(id); cancelled[id] {
			if r.State != task.Cancelled {
				f.Errorf("the cancelled task %s is %v", id, r.State)
			}
			continue
		}
		_, err := f.newest().Reschedule(f.Context(), id, client.NewTime{Delay: time.Millisecond})
		f.check(err)
		f.wantOnce(f.newest(), id)
	}
	for _, id := range f.runs {
		if !f.stored(id).State.Terminal() {
			f.check(f.signal(f.newest(), id))
		}
		f.wantOnce(f.newest(), id)
	}
}

func (f *fleet) signal(at *member, id string) error {
	_, err := at.Send(f.Context(), id, client.Signal{Name: "approval", ID: "the only one", Value: []byte("yes")})
	return err
}

func TestMerges_ManyDeploys_LeaveFewJournals(t *testing.T) {
	for size, most := range map[int]int{1: 3, 3: 10} {
		play(t, func(s *scene) {
			f := newFleet(s, size)
			for range 18 {
				f.replaceOldest()
			}
			nodes, err := admin.New(f.newest().Client).Nodes(s.Context())
			s.check(err)
			journals := 0
			for _, n := range nodes {
				journals += len(n.Journals)
			}
			if journals > most {
				s.Errorf("%d balancers have %d journals, want at most %d", size, journals, most)
			}
			f.finish(nil)
		})
	}
}

func TestMerges_Interrupted_EachTaskRunsOnce(t *testing.T) {
	for name, around := range map[string]func(*member, func()){
		"killed before": func(m *member, write func()) { m.kill(); write() },
		"killed after":  func(m *member, write func()) { write(); m.kill() },
		"answer lost":   func(m *member, write func()) { write(); m.store.loseAnswers.Add(1) },
		"frozen beyond its lease": func(_ *member, write func()) {
			time.Sleep(time.Minute) // simulated
			write()
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(s *scene) {
				f := newFleet(s, 2)
				for range 2 {
					f.aroundNextMerge(around)
				}
				f.finish(nil)
			})
		})
	}
}

// The journals that the merge had emptied are adopted and dropped, and then return with their tasks.
func TestMerges_FailoverLosesTheMerge_EachTaskRunsOnce(t *testing.T) {
	play(t, func(s *scene) {
		f := newFleet(s, 2)
		var promote func()
		f.aroundNextMerge(func(_ *member, write func()) {
			promote = s.store.Standby()
			write()
		})
		merged := f.journalsWithTasks()
		promote()
		if restored := f.journalsWithTasks(); restored <= merged {
			s.Fatalf("the failover has left %d journals, as the merge had %d", restored, merged)
		}
		time.Sleep(time.Minute) // simulated: the balancers that have lost writes end
		f.members = append(f.members, f.start())
		time.Sleep(time.Minute)
		f.finish(nil)
	})
}

// The caller's balancer is far from the store. So the merge, and even the drop of the emptied journals, may fall
// between any two of its reads and writes.
func TestMerges_RacingCancelsAndSignals_NoneIsDropped(t *testing.T) {
	for seed := range testkit.Scale[uint64](4, 40) {
		play(t, func(s *scene) {
			d := diceOf(seed, "races")
			f := newFleet(s, 2+int(seed%2))
			cancelled := map[string]bool{}
			var calls sync.WaitGroup
			f.aroundNextMerge(func(stopping *member, write func()) {
				far := f.newest()
				far.store.lag.Store(int64(pick(d, 0, farLag, 400*time.Millisecond)))
				for i := range len(f.reminders) - len(f.members) {
					id, run, delay := f.reminders[i], f.runs[i], d.between(0, 1500*time.Millisecond)
					cancelled[id] = true
					calls.Go(func() {
						time.Sleep(delay)
						_, _ = far.CancelTask(s.Context(), id) // it takes effect even if it is not confirmed in time
					})
					calls.Go(func() {
						time.Sleep(delay)
						if f.signal(far, run) == nil && f.stored(run).Run().Inbox.Signals == 0 {
							f.wantOnce(far, run)
						}
					})
				}
				time.Sleep(d.between(0, 800*time.Millisecond))
				write()
			})
			calls.Wait()
			f.newest().store.lag.Store(0)
			f.finish(cancelled)
		})
	}
}

func TestMerges_JournalHasATaskThatMustNotMove_StaysAsItIs(t *testing.T) {
	for name, limits := range map[string]admin.FunctionLimits{
		"keep-latest": {OnLimit: admin.KeepLatest, KeyMaxRunning: 1, Scope: admin.ScopeBalancer},
		"a line":      {KeyOrder: admin.StrictOrder},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(s *scene) {
				f := newFleet(s, 1)
				f.replaceOldest()
				id := s.enqueueAll(f.newest(), []client.DurableTask{{Function: "limited", Key: "k", Delay: month}})[0]
				before := f.stored(id).Journal.ID
				f.replaceOldest()
				s.check(admin.New(f.newest().Client).SetFunctionLimits(s.Context(), "limited", limits))
				f.replaceOldest()
				f.replaceOldest()
				if r := f.stored(id); r.Journal.Merged || f.stored(f.reminders[1]).Journal.ID != before {
					s.Errorf("the journal %d was merged; the task is in %+v", before, r.Journal)
				}
				if log := f.members[0].log.String(); strings.Contains(log, "level=WARN") {
					s.Errorf("the log has a warning:\n%s", log)
				}
			})
		})
	}
}
