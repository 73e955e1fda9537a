package balance

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

// TestSimulation_RandomTags_TasksRunOnlyAtTheirWorkers sends random facts about tagged and untagged tasks to a State.
// Its model knows only the promise: while a tag's worker is connected or awaited, no other worker gets the task.
// State.Check adds that no task waits beside a free worker. In the end, all tasks finish, and no memory is left.
func TestSimulation_RandomTags_TasksRunOnlyAtTheirWorkers(t *testing.T) {
	var atOwn, elsewhere int
	for seed := range uint64(testkit.Scale(200, 3000)) {
		m := newTagModel(t, seed)
		for range 200 {
			m.step()
			m.observe()
		}
		m.finish()
		atOwn, elsewhere = atOwn+m.atOwn, elsewhere+m.elsewhere
	}
	if atOwn < elsewhere/2 || elsewhere == 0 {
		t.Errorf("%d tagged tasks have run at their workers, and %d elsewhere", atOwn, elsewhere)
	}
}

type tagModel struct {
	t    *testing.T
	seed uint64
	rng  *rand.Rand
	s    *State
	now  time.Time

	sessions []*Session
	// awaited is until when a tag binds without a session; the key "" is for all tags.
	awaited map[string]time.Time
	tasks   map[string]*tagJob // without an outcome
	held    []assignmentRef
	number  int

	atOwn, elsewhere int // count the assignments of tagged tasks
}

type tagJob struct {
	ref Ref
	tag string
	// isFree says that its worker has been gone at some time since it was submitted.
	isFree bool
}

var modelTags = []string{"A", "B", "C"}

func newTagModel(t *testing.T, seed uint64) *tagModel {
	m := &tagModel{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 11)), now: start, tasks: map[string]*tagJob{}}
	m.s = New(Options{ReconnectWindow: time.Second})
	m.awaited = map[string]time.Time{"": start.Add(time.Duration(m.rng.IntN(3)) * 4 * time.Second)}
	m.s.Tags.ExpectUntil(m.awaited[""])
	return m
}

func (m *tagModel) oneOf(words ...string) string { return words[m.rng.IntN(len(words))] }

func (m *tagModel) oneIn(n int) bool { return m.rng.IntN(n) == 0 }

func (m *tagModel) step() {
	switch n := m.rng.IntN(100); {
	case n < 40:
		m.submit()
	case n < 65:
		m.answer()
	case n < 72:
		m.join(m.oneOf(modelTags...), m.oneOf("", "", "", "b", "c"))
	case n < 80:
		m.tick(time.Duration(m.rng.IntN(2500)) * time.Millisecond)
	case n < 82:
		m.s.Pause(m.now, "f", m.oneIn(3))
	case n < 85:
		m.limit()
	case n < 87 && len(m.tasks) > 0:
		m.s.Cancel(m.now, m.tasks[m.oneOf(slices.Sorted(maps.Keys(m.tasks))...)].ref, task.CancelClientGone)
	case n < 88:
		tag := m.oneOf(modelTags...)
		m.s.Tags.AwaitAway(m.now, []AwayWorker{{Tag: tag, Functions: []string{"f"}}}, 0)
		m.awaited[tag] = m.now.Add(m.s.opt.RestartWait)
	case n < 89:
		bid := Bid{Function: "f", WorkerTag: m.oneOf("", "A"), Owner: "cy", Priority: 1 + m.rng.IntN(5), Tasks: 2}
		m.s.Bidding.SetBids(m.now, 1, []Bid{bid}, map[string]int{})
	case len(m.sessions) > 0:
		m.disturb(m.sessions[m.rng.IntN(len(m.sessions))])
	}
	m.s.EndFacts(m.now)
}

func (m *tagModel) submit() {
	m.number++
	t := &task.Task{
		ID: fmt.Sprint("t", m.number), Function: "f", Owner: m.oneOf("ann", "bob"), Key: m.oneOf("", "", "k", "l"),
		Priority: 1 + m.rng.IntN(5), Payload: make([]byte, m.rng.IntN(12)), MaxAttempts: 1, Relayed: m.oneIn(8),
		Deadline: m.now.Add(time.Duration(1+m.rng.IntN(30)) * time.Second),
	}
	tag := m.oneOf("", "", "A", "A", "B", "B", "C", "made-up")
	if tag != "" {
		setTag(t, tag)
	}
	ref, _, err := m.s.Submit(m.now, t)
	if err != nil {
		m.t.Fatalf("seed %d: %v", m.seed, err)
	}
	waiter := m.s.Waiter(ref)
	if waiter == nil {
		m.t.Fatalf("seed %d: %s has ended before it could get a waiter", m.seed, t.ID)
	}
	waiter.Receiver = m
	m.tasks[t.ID] = &tagJob{ref: ref, tag: tag}
}

func (m *tagModel) answer() {
	if len(m.held) == 0 {
		return
	}
	i := m.rng.IntN(len(m.held))
	a := m.held[i]
	m.held = slices.Delete(m.held, i, i+1)
	r := &Result{TaskID: a.taskID, Attempt: a.attempt, Token: a.token}
	switch m.rng.IntN(6) {
	case 0:
		m.s.Unassign(m.now, a.ses, a.token, 0)
		return
	case 1:
		r.Failure = &task.Failure{Reason: task.ReasonNotBegun, Retry: true}
	case 2:
		r.Failure = &task.Failure{Reason: "HANDLER_ERROR"}
	}
	m.s.Result(m.now, a.ses, r)
}

func (m *tagModel) join(tag, node string) {
	r := Registration{
		WorkerID: tag + node, Tag: tag, Node: node, Functions: []string{"f"}, Slots: 1 + m.rng.IntN(3), Forwards: true,
		Relays: node == "" && !m.oneIn(5), MaxPayload: 10 * m.rng.IntN(2),
	}
	if old := m.s.FindSession(r.WorkerID); old != nil {
		m.forget(old)
	}
	m.sessions = append(m.sessions, m.s.Join(m.now, r))
}

func (m *tagModel) forget(ses *Session) {
	m.sessions = slices.DeleteFunc(m.sessions, func(other *Session) bool { return other == ses })
	m.held = slices.DeleteFunc(m.held, func(a assignmentRef) bool { return a.ses == ses })
	m.awaited[ses.Tag] = m.now.Add(m.s.opt.RestartWait)
}

func (m *tagModel) disturb(ses *Session) {
	switch n := m.rng.IntN(10); {
	case n < 3:
		m.forget(ses)
		m.s.Leave(m.now, Leaving{Session: ses, Heard: m.now, Broken: m.oneIn(2)})
	case ses.remote():
		m.s.Handovers.SetSlots(m.now, ses, m.rng.IntN(3))
		m.s.Bidding.Bids(m.now, ses)
	case n < 4:
		m.s.Drain(ses)
	default:
		m.s.Pauses.Set(m.now, ses, m.oneIn(2))
	}
}

func (m *tagModel) limit() {
	var l task.FunctionLimits
	if !m.oneIn(3) {
		l.MaxRunning, l.KeyMaxRunning = m.rng.IntN(4), m.rng.IntN(3)
		l.MaxWait = time.Duration(m.rng.IntN(2)) * 8 * time.Second
		l.Balance = []task.Balance{task.RoundRobin, task.LeastBusy, task.ByKey}[m.rng.IntN(3)]
		l.KeyRate = task.Rate{Count: m.rng.IntN(2), Per: time.Second}
		if l.KeyRate.Count == 0 {
			l.KeyRate = task.Rate{}
		}
	}
	m.s.LimitFunction(m.now, "f", l)
}

func (m *tagModel) tick(d time.Duration) {
	m.now = m.now.Add(d)
	m.s.Tick(m.now)
}

// exists reports whether the worker with a tag is connected or awaited.
func (m *tagModel) exists(tag string) bool {
	isConnected := slices.ContainsFunc(m.sessions, func(ses *Session) bool { return ses.Tag == tag })
	return isConnected || m.now.Before(m.awaited[tag]) || m.now.Before(m.awaited[""])
}

func (m *tagModel) observe() {
	for id, j := range m.tasks {
		isGone := j.tag != "" && !m.exists(j.tag)
		j.isFree = j.isFree || isGone
		e := m.s.tasks.get(j.ref)
		if isGone && e != nil && e.state == task.Queued && e.isTagged() {
			m.t.Fatalf("seed %d: %s waits for %s, which is gone", m.seed, id, j.tag)
		}
	}
	for _, e := range m.s.Take() {
		switch e.Kind {
		case Assign:
			m.assigned(&e)
		case Finish:
			delete(m.tasks, e.TaskID)
		default:
		}
	}
	m.s.Pools.Facts(m.now, "", 10)
	if err := m.s.Check(); err != nil {
		m.t.Fatalf("seed %d: %v", m.seed, err)
	}
}

func (m *tagModel) assigned(e *Effect) {
	m.held = append(m.held, assignmentRef{e.Session, e.TaskID, e.Token, e.Attempt})
	switch j := m.tasks[e.TaskID]; {
	case j.tag == "":
	case j.tag == e.Session.Tag:
		m.atOwn++
	case j.isFree:
		m.elsewhere++
	default:
		m.t.Fatalf("seed %d: %s has tag %s, and runs at %s", m.seed, e.TaskID, j.tag, e.Session.WorkerID)
	}
}

func (m *tagModel) finish() {
	for _, ses := range slices.Clone(m.sessions) {
		m.forget(ses)
		m.s.Leave(m.now, Leaving{Session: ses, Heard: m.now})
		m.observe()
	}
	m.tick(time.Minute)
	m.observe()
	if left := m.s.Tags.bytes(); len(m.tasks) > 0 || left > 0 {
		m.t.Fatalf("seed %d: %d tasks and %d bytes are left", m.seed, len(m.tasks), left)
	}
}
