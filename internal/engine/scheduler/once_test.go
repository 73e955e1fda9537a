package scheduler

import (
	"context"
	"errors"
	"flag"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/core/schedule"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/file"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
)

var diskDays = flag.Int("disk-days", 4, "days that the kill tests simulate on the file store")

var errFault = errors.New("a fault of the test")

// faulty is a store whose writes may fail, with or without an effect.
type faulty struct {
	dispatch.Store
	fault func() (written, fails bool)
}

func (s faulty) Write(ctx context.Context, changes []task.Change) (verdicts []task.Verdict, err error) {
	if len(changes) == 0 {
		return nil, nil
	}
	written, fails := s.fault()
	if written {
		verdicts, err = s.Store.Write(ctx, changes)
	}
	if fails {
		return nil, errFault
	}
	return verdicts, err
}

// stepOnce starts a balancer, lets each due schedule take a step, and stops the balancer.
func stepOnce(t *testing.T, store dispatch.Store, now time.Time) {
	d := must(dispatch.Open(dispatch.Options{StoreLimit: time.Minute, Store: store}))
	defer d.Close()
	s := New(d, makeTask, Options{Now: func() time.Time { return now }})
	must(0, s.load(t.Context()))
	due, _ := s.takeDue(now)
	for _, id := range due {
		s.step(t.Context(), id)
	}
}

// lifetime starts a balancer, and kills it just before or just after its first write. It returns
// the store as the next balancer finds it, and false if there was nothing to write.
type lifetime func(now time.Time, after bool) (_ dispatch.Store, killed bool)

// liveUntilWrite imitates the kill of a lifetime: no later write takes effect.
func liveUntilWrite(t *testing.T, store dispatch.Store, now time.Time, after bool) bool {
	var killed atomic.Bool
	stepOnce(t, faulty{store, func() (bool, bool) { return !killed.Swap(true) && after, true }}, now)
	return killed.Load()
}

// killAtEveryWrite simulates days from 7 March 2026. Each write is lost once, and then stored by
// a balancer that dies before it learns that. Each task is deleted as soon as it is counted, so
// that its ID can't hide a second run.
func killAtEveryWrite(t *testing.T, days int, store dispatch.Store, live lifetime) {
	zone := must(time.LoadLocation("America/New_York"))
	now := time.Date(2026, 3, 7, 0, 0, 0, 0, zone)
	first := &schedule.Schedule{}
	must(0, first.Put(now, complete(schedule.Definition{Timing: schedule.Timing{Cron: []string{"30 1,2 * * *"}, Zone: zone.String()}}), time.LoadLocation))
	must(store.Write(t.Context(), []task.Change{{Swap: &task.Swap{Kind: task.Schedule, Name: "s", To: must(first.Encode())}}}))
	got, want, kills := map[string]int{}, map[string]int{}, 0
	for i := range 2 * days {
		now = time.Date(2026, 3, 7+i/2, 1+i%2, 30, 0, 0, zone).UTC()
		switch now.Format("01-02 ") + "ab"[i%2:][:1] {
		case "03-08 b": // there is no 02:30
			now = time.Date(2026, 3, 8, 7, 0, 0, 0, time.UTC)
		case "11-01 a": // 01:30 comes twice
			now = time.Date(2026, 11, 1, 5, 30, 0, 0, time.UTC)
		}
		want["s@"+now.Format(time.RFC3339)] = 1
		for after := false; ; after = !after {
			store, killed := live(now, after)
			if !killed {
				break
			}
			kills++
			page, _, err := store.Load(t.Context(), task.Page{Limit: 10})
			for _, r := range must(page, err) {
				if got[r.ID]++; got[r.ID] != want[r.ID] {
					t.Fatalf("%s was enqueued %d times", r.ID, got[r.ID])
				}
				must(store.Write(t.Context(), []task.Change{{Forget: r.ID}}))
			}
		}
	}
	if t.Log(kills, "kills"); !maps.Equal(got, want) {
		t.Errorf("%d of %d ticks were enqueued", len(got), len(want))
	}
}

func TestStep_KilledAtEveryWriteForLong_EnqueuesEachTickOnce(t *testing.T) {
	store := memory.New()
	killAtEveryWrite(t, testkit.Scale(30, 365), store, func(now time.Time, after bool) (dispatch.Store, bool) {
		return store, liveUntilWrite(t, store, now, after)
	})
}

// Here a kill also loses all that the disk has not synced.
func TestStep_KilledAtEveryWriteToDisk_EnqueuesEachTickOnce(t *testing.T) {
	disk := vfs.NewCrashableMem()
	store := must(file.Open(t.Context(), "data", file.Options{FS: disk}))
	defer func() { must(0, store.Close()) }()
	killAtEveryWrite(t, *diskDays, store, func(now time.Time, after bool) (dispatch.Store, bool) {
		killed := liveUntilWrite(t, store, now, after)
		disk = disk.CrashClone(vfs.CrashCloneCfg{})
		must(0, store.Close())
		store = must(file.Open(t.Context(), "data", file.Options{FS: disk}))
		return store, killed
	})
}

// everyTick is a schedule that skips none of its 200 ticks.
var everyTick = schedule.Definition{
	Timing: schedule.Timing{Every: time.Second, End: time.Date(2000, 1, 1, 0, 0, 200, 0, time.UTC)}, Overlap: schedule.Allow, CatchUp: schedule.CatchUpAll,
}

func wantEachOnce(t *testing.T, ran []string) {
	t.Helper()
	if distinct := len(slices.Compact(slices.Sorted(slices.Values(ran)))); len(ran) != 200 || distinct != 200 {
		t.Errorf("%d runs of %d ticks, want 200", len(ran), distinct)
	}
}

func TestRun_WritesFailWithAndWithoutEffect_RunsEachTickOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, writes := rand.New(rand.NewPCG(1, 2)), 0
		n := start(t, dispatch.Options{Store: faulty{memory.New(), func() (bool, bool) {
			writes++
			fails := writes > 1 && r.IntN(4) == 0
			return !fails || r.IntN(2) == 0, fails
		}}}, Options{})
		n.put(everyTick)
		wantEachOnce(t, n.pass(10*time.Minute))
	})
}

func TestRun_TwoBalancersCompeteAndOneStops_RunEachTickOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, o := memory.New(), Options{Delay: func(string) time.Duration { return 0 }}
		slow := func() (bool, bool) { // so that both have decided before one writes
			time.Sleep(time.Millisecond + rand.N(time.Millisecond))
			return true, false
		}
		a, b := start(t, dispatch.Options{Store: faulty{store, slow}}, o), start(t, dispatch.Options{Store: faulty{store.Share(), slow}}, o)
		a.put(everyTick) // b finds it without an announcement
		atA, atB := a.pass(150*time.Second+time.Second/2), b.pass(0)
		a.stop()
		wantEachOnce(t, slices.Concat(atA, atB, b.pass(time.Minute)))
		if len(atB) == 0 || a.Stats()["s"].Runs[schedule.SkippedExists] > 0 {
			t.Errorf("%d runs at b; a has counted %v", len(atB), a.Stats())
		}
	})
}

func TestRun_BalancerWithADelay_TakesOnlyTicksThatAreLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		a := start(t, dispatch.Options{Store: store}, Options{})
		a.put(schedule.Definition{CatchUp: schedule.CatchUpNone})
		b := start(t, dispatch.Options{Store: store.Share()}, Options{Delay: func(string) time.Duration { return 2 * DefaultGrace }})
		before := b.pass(10 * time.Minute)
		a.stop()
		if after := b.pass(time.Minute + 2*DefaultGrace); len(before) != 0 || len(after) != 1 {
			t.Error(before, after)
		}
	})
}
