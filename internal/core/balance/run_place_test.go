package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// batchRig runs handlers that wait for signals, on one slot.
type batchRig struct {
	*coldRig
	ended []string
}

func newBatchRig(t *testing.T, o Options, runs int, keyOf func(int) string) *batchRig {
	r := &batchRig{coldRig: newColdRig(t, o)}
	for i := range runs {
		r.enqueue(r.task(i, keyOf(i)))
	}
	r.work()
	return r
}

func noKey(int) string { return "" }

func (r *batchRig) work() {
	worker := Registration{WorkerID: "f", Functions: []string{"f"}, Slots: 1, Notes: true, Saves: true, Pages: true}
	r.workers["f"] = r.s.Join(r.now, worker)
	r.settle()
}

// open brings a run into memory, with its ledger.
func (r *batchRig) open(id string) Ref {
	if _, warm := r.s.Find(id); !warm {
		r.read(id)
	}
	ref, _ := r.s.Find(id)
	if in, _ := r.s.Inbox(ref); !in.Open() {
		notes := must(r.store.Notes(r.t.Context(), task.SaveNotes(id)))
		must(r.s.LoadSaves(r.now, ref, must(task.ParseSaves(notes[id]))))
	}
	return ref
}

// suspend ends the running attempt with a wait, and returns its task.
func (r *batchRig) suspend(wait task.Suspend) string {
	e := r.running[0]
	r.running = nil
	r.now = r.now.Add(time.Millisecond)
	r.open(e.TaskID)
	r.s.Result(r.now, e.Session, &Result{
		TaskID: e.TaskID, Attempt: e.Attempt, Token: e.Token, Suspend: []task.Suspend{wait},
		Failure: &task.Failure{Reason: task.ReasonSuspended, Retry: true},
	})
	r.settle()
	return e.TaskID
}

func (r *batchRig) signal(id, name string) {
	in, _ := r.s.Inbox(r.open(id))
	must(in.Add(r.now, task.Signal{Name: name}))
	r.settle()
}

// turn ends the running attempt. Each run waits so often, for a signal that comes at once.
func (r *batchRig) turn(waits int) {
	e := r.running[0]
	if e.Attempt <= waits {
		name := fmt.Sprint("s", e.Attempt)
		r.signal(r.suspend(task.Suspend{Signals: []string{name}}), name)
		return
	}
	r.ended = append(r.ended, e.TaskID)
	r.answer(0, nil)
	r.settle()
}

func TestRunPlace_Batch_HalfHasEndedAtHalfTime(t *testing.T) {
	const runs, waits = 400, 3
	tenKeys := func(i int) string { return strconv.Itoa(i % 10) }
	small := Options{MaxWarmTasks: 128, Window: 16}
	for keys, keyOf := range map[string]func(int) string{"no key": noKey, "ten keys": tenKeys, "own": strconv.Itoa} {
		for memory, o := range map[string]Options{"warm": {}, "cold": small} {
			t.Run(keys+"/"+memory, func(t *testing.T) {
				r := newBatchRig(t, o, runs, keyOf)
				for range runs * (waits + 1) / 2 {
					r.turn(waits)
				}
				if len(r.ended) < runs*45/100 || (r.mostCold > 0) != (memory == "cold") {
					t.Errorf("%d of %d runs have ended, and %d were cold", len(r.ended), runs, r.mostCold)
				}
			})
		}
	}
}

func TestRunPlace_WokenInAnyOrder_StayColdAndContinueInOrder(t *testing.T) {
	const runs, warm = 300, 64
	shuffle := func(ids []string) {
		rand.New(rand.NewPCG(1, 2)).Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	}
	for name, reorder := range map[string]func([]string){"random": shuffle, "reverse": slices.Reverse[[]string]} {
		for _, restart := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/restart=", restart), func(t *testing.T) {
				r := newBatchRig(t, Options{MaxWarmTasks: warm, Window: 8}, runs, noKey)
				var ids []string
				for range runs {
					ids = append(ids, r.suspend(task.Suspend{Signals: []string{"go"}}))
				}
				r.leave("f")
				newer := r.task(runs, "")
				r.enqueue(newer)
				want := append(slices.Clone(ids), newer.ID)
				reorder(ids)
				for i, id := range ids {
					r.signal(id, "go")
					if restart && i%100 == 99 {
						r.restart()
					}
				}
				r.work()
				r.drain()
				if got := r.started["f"][runs:]; !slices.Equal(got, want) || r.mostWarm > warm {
					t.Errorf("with up to %d in memory, they continued in the order %v", r.mostWarm, got)
				}
			})
		}
	}
}

func TestRunPlace_EndlessRuns_StarveNoNewerTask(t *testing.T) {
	r := newBatchRig(t, Options{}, 3, noKey)
	const want = 2 * task.MaxPlaceWaits // the first two take turns
	turns := 0
	for ; r.running[0].TaskID != "t00002" && turns < 2*want; turns++ {
		r.turn(1000)
	}
	if turns < want || turns > want+2 {
		t.Errorf("the third task has waited for %d attempts, want about %d", turns, want)
	}
}

func TestRunPlace_Sleep_CostsThePlace(t *testing.T) {
	r := newBatchRig(t, Options{}, 3, noKey)
	r.suspend(task.Suspend{SleepName: "nap", Sleep: time.Second})
	r.advance(time.Second)
	r.drain()
	if got := r.started["f"]; !slices.Equal(got, []string{"t00000", "t00001", "t00002", "t00000"}) {
		t.Errorf("started %v", got)
	}
}

// child returns a child of a run that has had its place for an hour, at another balancer.
func (r *coldRig) child(n int, key string, priority int, p task.Parent) *task.Task {
	c := r.task(n, key)
	c.Priority, p.ID = priority, "parent"
	c.SetRun(task.Run{Parent: p, Place: c.InheritedPlace(&p, task.DefaultPriority, start.Add(-time.Hour))})
	return c
}

func TestRunPlace_Children_GoByPlaceAndPriority(t *testing.T) {
	for _, restart := range []bool{false, true} {
		r := newColdRig(t, Options{})
		r.enqueue(r.child(4, "", task.DefaultPriority+1, task.Parent{}))
		r.enqueue(r.task(2, ""))
		r.enqueue(r.child(3, "", task.DefaultPriority, task.Parent{Detached: true}))
		r.enqueue(r.child(1, "", task.DefaultPriority, task.Parent{}))
		r.enqueue(r.child(0, "", task.DefaultPriority-1, task.Parent{}))
		if restart {
			r.restart()
		}
		r.join("f", 1, 0)
		r.drain()
		if got := r.started["f"]; len(got) != 5 || !slices.IsSorted(got) {
			t.Errorf("restart %v: started %v", restart, got)
		}
	}
}

func TestRunPlace_OldFanOut_LeavesOtherKeysTheirTurns(t *testing.T) {
	for _, others := range []int{1, 16} {
		r := newColdRig(t, Options{})
		const children, rounds = 100, 40
		for i := range others * rounds {
			r.enqueue(r.task(children+i, strconv.Itoa(i%others)))
		}
		for i := range children {
			r.enqueue(r.child(i, "old", task.DefaultPriority, task.Parent{}))
		}
		r.join("f", 1, 0)
		r.drain()
		turns := 0
		for _, id := range r.started["f"][:(others+1)*rounds] {
			turns += btoi(id < r.task(children, "").ID)
		}
		if turns > rounds+1 {
			t.Errorf("beside %d keys, the run has had %d turns in %d rounds", others, turns, rounds)
		}
	}
}

func TestRunPlace_BehindNewerKey_GoesBeforeBacklogOfOtherFunction(t *testing.T) {
	r := newColdRig(t, Options{})
	backlog := r.task(0, "a")
	backlog.Function = "g"
	r.enqueue(backlog)
	r.enqueue(r.task(1, "b"))
	r.enqueue(r.child(2, "a", task.DefaultPriority, task.Parent{}))
	r.s.Join(r.now, Registration{WorkerID: "w", Functions: []string{"f", "g"}, Slots: 2})
	r.settle()
	if len(r.started["f"]) != 2 {
		t.Errorf("started %v", r.started)
	}
}

func TestLandmarks_RandomInsertions_KeepSearchesShort(t *testing.T) {
	var l priorityQueues
	random, q := rand.New(rand.NewPCG(3, 4)), &l.plain[0]
	for i := range 20_000 {
		l.insert(&entry{rank: random.Int64(), task: task.Task{Priority: task.Urgent}}, nil)
		if i%8 == 7 {
			l.remove(q.head)
			l.remove(q.tail.prev)
		}
	}
	gap := 0
	for e := q.head.next; e != nil; e = e.next {
		gap = (gap + 1) * btoi(!e.landmark)
		if e.before(e.prev) || gap > 4*landmarkGap {
			t.Fatalf("rank %d follows %d, %d entries after a landmark", e.rank, e.prev.rank, gap)
		}
	}
	if !l.landmarks().match(0, q) {
		t.Error("the landmarks are not those of the queue")
	}
}
