package balance

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/balance/marks"
	"reparto/internal/core/task"
	"reparto/internal/store/memory"
)

// coldRig drives a State and a store as the dispatcher does, but step by step. It checks the
// invariants on the way.
type coldRig struct {
	t      *testing.T
	opt    Options
	s      *State
	store  *memory.Store
	now    time.Time
	limits map[string]task.FunctionLimits // in force from each restart

	workers map[string]*Session // one for each function
	held    []Effect            // until the next write
	writing *coldWrite
	forget  []task.Change
	query   *task.ColdQuery
	pages   *task.ColdPages
	lookup  *marks.Lookup

	running  []Effect
	started  map[string][]string // task IDs by function, in order
	outcomes map[string]task.State
	steps    int
	mostWarm int
	mostCold int
	records  int // that reads have returned
}

type coldWrite struct {
	changes  []task.Change
	extra    int
	effects  []Effect
	verdicts []task.Verdict
	applied  bool
}

func newColdRig(t *testing.T, o Options) *coldRig {
	r := &coldRig{t: t, opt: o, store: memory.New(), now: start, started: map[string][]string{}, outcomes: map[string]task.State{}}
	r.restart()
	return r
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// reset replaces the State by an empty one.
func (r *coldRig) reset() {
	r.s, r.workers = New(r.opt), map[string]*Session{}
	r.held, r.writing, r.forget, r.query, r.pages, r.running = nil, nil, nil, nil, nil, nil
	r.s.Pager.Enable(must(r.store.Shelves(r.t.Context())))
	r.s.Marks.Enable(0)
	for name, l := range r.limits {
		r.s.LimitFunction(r.now, name, l)
	}
}

// restart replaces the State by one that has loaded the store.
func (r *coldRig) restart() {
	r.reset()
	for p := (task.Page{Limit: 5}); ; {
		page, next, _ := r.store.Load(r.t.Context(), p)
		lookup := r.lookUp(page)
		for i := range page {
			r.s.Pager.Offer(r.s.Restore(r.now, &page[i], r.now))
		}
		lookup.End()
		r.write()
		if p.After = next; next == "" {
			break
		}
	}
	r.s.Restored()
	r.s.Pager.SetShelves(r.now, must(r.store.Shelves(r.t.Context())))
	r.step()
}

// lookUp reads the marks that may overtake a page of tasks.
func (r *coldRig) lookUp(page []task.Record) *marks.Lookup {
	var records []*task.Record
	for i := range page {
		records = append(records, &page[i])
	}
	lookup := r.s.KeepLatest.LookUpStarts(records)
	if len(lookup.Names) > 0 {
		lookup.Found(must(r.store.ReadSettings(r.t.Context(), task.SettingRange{Kind: task.StartMark, Names: lookup.Names})))
	}
	return lookup
}

// step takes the effects of the last fact.
func (r *coldRig) step() {
	r.t.Helper()
	for _, e := range r.s.Take() {
		if e.Durable {
			r.held = append(r.held, e)
		} else if e.Kind == Assign {
			r.running = append(r.running, e)
		}
	}
	if r.steps++; r.steps%(1+r.s.Warm()/4) == 0 { // Check costs the square of the tasks
		if err := r.s.Check(); err != nil {
			r.t.Fatal(err)
		}
	}
	r.mostWarm, r.mostCold = max(r.mostWarm, r.s.Warm()), max(r.mostCold, r.s.Cold())
}

func (r *coldRig) beginWrite() {
	r.forget = r.s.Marks.Take(r.forget)
	r.writing = &coldWrite{changes: r.s.Writes.Changes(slices.Clone(r.forget)), extra: len(r.forget), effects: r.held}
	r.held = nil
}

func (r *coldRig) applyWrite() {
	if w := r.writing; !w.applied {
		w.verdicts, w.applied = must(r.store.Write(r.t.Context(), w.changes)), true
	}
}

// endWrite returns the new tasks that are stored.
func (r *coldRig) endWrite() (stored []string) {
	r.applyWrite()
	w := r.writing
	r.writing, r.forget = nil, r.forget[w.extra:]
	for i, c := range w.changes[w.extra:] {
		if w.verdicts == nil || w.verdicts[w.extra+i].Code == task.Stored {
			if c.New {
				stored = append(stored, c.Record.ID)
			}
			continue
		}
		id := c.Record.ID
		r.s.Writes.Refused(r.now, i, "conflict")
		for _, list := range []*[]Effect{&w.effects, &r.held} {
			*list = slices.DeleteFunc(*list, func(e Effect) bool { return e.TaskID == id })
		}
	}
	for _, e := range w.effects {
		r.carryOut(e)
	}
	r.s.Writes.Written(r.now)
	r.s.Writes.StoreUp(r.now)
	r.step()
	return stored
}

func (r *coldRig) carryOut(e Effect) {
	if was, ended := r.outcomes[e.TaskID]; ended && e.Kind != CancelAssignment {
		r.t.Fatalf("task %s is %v, and has another effect of kind %d", e.TaskID, was, e.Kind)
	}
	if e.Kind == Finish {
		r.outcomes[e.TaskID] = e.Outcome.State
	}
	if e.Kind == Assign && e.Session.index >= 0 {
		r.s.Posted(r.now, e.Session, e.Token)
		r.running = append(r.running, e)
		r.started[e.Task.Function] = append(r.started[e.Task.Function], e.TaskID)
	}
}

// failWrite ends the write with an error, whether it has taken effect or not.
func (r *coldRig) failWrite() {
	w := r.writing
	effects := append(w.effects, r.held...)
	r.writing, r.held = nil, nil
	r.s.Writes.StoreDown()
	for _, e := range slices.Backward(effects) {
		if e.Kind == Assign {
			r.s.Unassign(r.now, e.Session, e.Token, 0)
		}
	}
	seqs := task.NewSeqs(w.changes)
	for _, id := range r.s.Writes.Unwritten(r.now) {
		r.forget = append(r.forget, task.Change{Forget: id, Unfinished: true, Seq: seqs[id]})
	}
	r.s.Writes.Changes(nil)
	r.s.Writes.Unwritten(r.now)
	r.held = slices.DeleteFunc(effects, func(e Effect) bool { return e.Kind != Finish || !r.s.Live(e.Ref) })
	r.step()
}

func (r *coldRig) write() []string {
	r.beginWrite()
	return r.endWrite()
}

func (r *coldRig) applyRead() {
	if r.pages == nil {
		r.pages = must(r.store.ReadCold(r.t.Context(), r.query))
		var records []task.Record
		for _, cold := range slices.Concat(slices.Concat(r.pages.Shelves...), r.pages.ByWake, r.pages.ByID) {
			records = append(records, cold.Record)
		}
		r.lookup = r.lookUp(records)
		r.records += len(records)
	}
}

func (r *coldRig) endRead() {
	r.applyRead()
	r.s.Pager.Loaded(r.now, r.pages)
	r.lookup.End()
	r.query, r.pages = nil, nil
	r.step()
}

func (r *coldRig) read(ids ...string) {
	if r.query = r.s.Pager.Query(ids); r.query != nil {
		r.endRead()
	}
}

// settle writes and reads until nothing is left to do.
func (r *coldRig) settle() {
	r.t.Helper()
	for range 10_000 {
		r.step()
		if at, ok := r.s.NextDeadline(); ok && !at.After(r.now) {
			r.s.Tick(r.now)
		} else if r.s.Writes.Pending() || len(r.held) > 0 {
			r.write()
		} else if r.s.Pager.WantsRead() {
			r.read()
		} else {
			return
		}
	}
	r.t.Fatal("the State does not come to rest")
}

// advance lets time pass, and stops at each deadline.
func (r *coldRig) advance(d time.Duration) {
	end := r.now.Add(d)
	for at, ok := r.s.NextDeadline(); ok && at.Before(end); at, ok = r.s.NextDeadline() {
		r.now = clock.Later(r.now, at)
		r.settle()
	}
	r.now = end
	r.s.Tick(end)
	r.settle()
}

func (r *coldRig) join(function string, slots, maxPayload int) {
	r.workers[function] = r.s.Join(r.now, Registration{WorkerID: function, Functions: []string{function}, Slots: slots, MaxPayload: maxPayload})
}

func (r *coldRig) leave(function string) {
	ses := r.workers[function]
	delete(r.workers, function)
	r.running = slices.DeleteFunc(r.running, func(e Effect) bool { return e.Session == ses })
	r.s.Leave(r.now, Leaving{Session: ses, Heard: r.now})
}

func (r *coldRig) answer(i int, f *task.Failure) {
	e := r.running[i]
	r.running = slices.Delete(r.running, i, i+1)
	r.s.Result(r.now, e.Session, &Result{TaskID: e.TaskID, Attempt: e.Attempt, Token: e.Token, Failure: f})
}

// drain answers all tasks that run, and those that follow.
func (r *coldRig) drain() {
	for r.settle(); len(r.running) > 0; r.settle() {
		r.answer(0, nil)
	}
}

// task returns a durable task of function f that expires in a day.
func (r *coldRig) task(n int, key string) *task.Task {
	return &task.Task{
		ID: fmt.Sprintf("t%05d", n), Function: "f", Key: key, Payload: []byte("x"), MaxAttempts: 3,
		Deadline: r.now.Add(24 * time.Hour), Durable: &task.Durable{Retention: time.Hour},
	}
}

func (r *coldRig) enqueue(t *task.Task) {
	r.t.Helper()
	if _, _, err := r.s.Submit(r.now, t); err != nil {
		r.t.Fatal(err)
	}
	r.now = r.now.Add(time.Microsecond)
	r.settle()
}

// observed describes what clients and operators can see of the waiting tasks.
func (r *coldRig) observed() string {
	text := fmt.Sprintf("%+v", r.s.Counts())
	for _, f := range r.s.Functions(r.now, "", 10) {
		keys, _ := r.s.Keys(r.now, f.Name, "", 100)
		text += fmt.Sprintf("\n%s: %d queued, %d bytes, %d scheduled, %d limited; started %v; keys", f.Name, f.Queued, f.QueuedBytes, f.Scheduled, f.Limited, r.started[f.Name])
		for _, k := range keys {
			text += fmt.Sprint(" ", k.Owner, "/", k.Key, ":", k.Queued)
		}
	}
	return text + fmt.Sprint("\n", r.outcomes)
}
