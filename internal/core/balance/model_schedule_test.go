package balance

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"reparto/internal/core/task"
)

// schedule generates facts and reports them to a State and to the model. All choices
// come from pick, which returns a number below n: from a seed in the simulation, from
// the input in fuzzing.
type schedule struct {
	pick   func(n int) int
	s      *State
	model  *model
	log    []string
	tasks  int
	badDay bool // see badDayStep
	// hasSettings says that the functions get random settings, and the tasks of each owner a key.
	hasSettings bool

	programs []*simProgram
	left     []*Session // ended sessions; late answers may still name them
}

// simProgram is a worker program, which may outlive its session.
type simProgram struct {
	id           string
	ses          *Session        // nil while it is not connected
	neverAnswers bool            // it never answers
	holds        []assignmentRef // unanswered assignments, of this session and of earlier ones
}

var scheduleFunctions = []string{"a", "b", "c"}

func newSchedule(pick func(int) int) *schedule {
	o := Options{
		MaxLost: 1 + pick(4), ReconnectWindow: time.Duration(pick(60)) * time.Millisecond, Backoff: time.Duration(1+pick(100)) * time.Millisecond, MaxBackoff: 150 * time.Millisecond,
		KeepFor: time.Duration(1+pick(2000)) * time.Millisecond, FitWait: time.Duration(1+pick(300)) * time.Millisecond, MaxKeptBytes: 1 + pick(6000), TokenKey: [16]byte{byte(pick(256))},
	}
	if pick(2) == 0 { // small queues
		o.MaxQueuedTasks, o.MaxFunctionQueuedTasks = 1+pick(20), 1+pick(15)
		o.MaxFunctionQueuedBytes, o.MaxBytes = 600+pick(10_000), 2000+pick(20_000)
	}
	s := New(o)
	return &schedule{pick: pick, s: s, model: newModel(s, start), hasSettings: pick(4) == 0}
}

func (x *schedule) note(format string, args ...any) {
	x.log = append(x.log, fmt.Sprintf(format, args...))
}

// run reports n facts and then winds down. If something was wrong, it returns a
// description with the facts that led there.
func (x *schedule) run(n int) (report string) {
	defer func() {
		if p := recover(); p != nil {
			w, ok := p.(mismatch)
			if !ok {
				panic(p)
			}
			report = strings.Join(append(x.log[max(0, len(x.log)-60):], "WRONG: "+string(w)), "\n")
		}
	}()
	for i := range n {
		if x.pick(20) == 0 {
			x.model.updateFreeSessions(scheduleFunctions)
		}
		if x.pick(3) == 0 {
			x.model.now = x.model.now.Add(time.Duration(x.pick(40)) * time.Millisecond) // time passes without a tick
		}
		switch {
		case x.hasSettings && (i < 4 || x.pick(30) == 0):
			x.changeSettings()
		case x.badDay:
			x.badDayStep()
		default:
			x.step()
		}
		x.checkState()
	}
	x.windDown()
	return ""
}

func (x *schedule) checkState() {
	seen := len(x.model.known)
	x.model.observe(x.s)
	for _, g := range x.model.known[seen:] {
		p := g.ses.Owner.(*simProgram)
		p.holds = append(p.holds, g)
		x.note("    %s/%d -> %s", g.taskID, g.attempt, p.id)
	}
}

func (x *schedule) step() {
	switch n := x.pick(100); {
	case n < 34:
		x.submit()
	case n < 42:
		x.join()
	case n < 64:
		x.answer()
	case n < 70:
		x.lateAnswer()
	case n < 76:
		x.leave()
	case n < 79:
		x.drain()
	case n < 83:
		x.cancel()
	case n < 86:
		x.pause()
	case n < 98:
		x.tick()
	case n < 99 && x.pick(4) == 0:
		x.note("shutdown")
		x.model.shutdown()
		x.s.Shutdown(x.model.now)
	default:
		x.progress()
	}
}

func (x *schedule) submit() {
	x.tasks++
	t := &task.Task{
		ID: fmt.Sprint("t", x.tasks), Function: scheduleFunctions[x.pick(3)], Payload: make([]byte, x.pick(300)),
		Deadline:    x.model.now.Add(time.Duration(1+x.pick(2000)) * time.Millisecond),
		MaxAttempts: 1 + x.pick(4), FailFast: x.pick(8) == 0, Owner: [...]string{"", "heavy", "light"}[x.pick(8)/3],
	}
	copy(t.Payload, t.ID)
	if x.badDay && x.pick(8) > 0 {
		t.Function, t.Owner, t.Payload, t.Deadline = "a", "", nil, x.model.now.Add(400*time.Millisecond)
		if x.hasSettings {
			t.Owner = "heavy"
		}
	}
	hasSmallQueues := x.model.opt.MaxFunctionQueuedTasks <= 15 // the model lacks the share of a key in a full queue
	if x.hasSettings && !hasSmallQueues {
		t.Key = t.Owner
	}
	if x.pick(4) == 0 { // an ID chosen by the client, usually with the same content
		t.ID, t.OwnID, t.Fingerprint = fmt.Sprint("own", x.pick(5)), true, task.Fingerprint(fmt.Sprint(x.pick(6)/5))
	}
	if x.pick(3) == 0 {
		t.AttemptTimeout = time.Duration(1+x.pick(300)) * time.Millisecond
	}
	ref, _, err := x.s.Submit(x.model.now, t)
	x.note("submit %s function=%s bytes=%d: %v", t.ID, t.Function, len(t.Payload), err)
	x.model.submit(t, ref, err)
}

func (x *schedule) join() {
	n := x.pick(6)
	if n >= len(x.programs) {
		n = len(x.programs)
		x.programs = append(x.programs, &simProgram{id: fmt.Sprint("w", n)})
	}
	p := x.programs[n] // new, reconnected, or replacing its own session
	p.neverAnswers = x.pick(8) == 0
	r := Registration{WorkerID: p.id, Functions: x.someFunctions(), Slots: 1 + x.pick(4)}
	switch x.pick(3) {
	case 0: // restarted
		p.holds = nil
	case 1: // it has forgotten some assignments
		p.holds = p.holds[x.pick(len(p.holds)+1):]
	}
	for _, g := range p.holds {
		r.Running = append(r.Running, Claim{TaskID: g.taskID, Attempt: g.attempt, Token: g.token})
	}
	if x.pick(6) == 0 { // an assignment of another worker, or the same one twice
		if g, ok := x.pickAssignment(); ok {
			r.Running = append(r.Running, Claim{TaskID: g.taskID, Attempt: g.attempt + x.pick(2), Token: g.token})
		} else {
			r.Running = append(r.Running, Claim{TaskID: "nobody", Attempt: 1, Token: 1<<63 | uint64(x.pick(9))})
		}
	}
	r.Slots = max(r.Slots, len(r.Running))
	if err := r.Check(); err != nil {
		x.model.fail("%v", err)
	}
	claims := slices.Clone(r.Running)
	if p.ses != nil {
		x.left = append(x.left, p.ses)
	}
	if x.pick(3) == 0 {
		r.MaxPayload, r.Text = 1+x.pick(300), x.pick(2) == 0
	}
	p.ses = x.s.Join(x.model.now, r)
	p.ses.Owner = p
	x.note("join %s slots=%d functions=%v max=%d running=%v", p.id, r.Slots, r.Functions, r.MaxPayload, claims)
	x.model.join(p.ses, &r)
}

// someFunctions picks one or more functions, in any order.
func (x *schedule) someFunctions() []string {
	set := slices.Clone(scheduleFunctions)
	first := x.pick(3)
	set[0], set[first] = set[first], set[0]
	return set[:1+x.pick(3)]
}

// pickConnected picks a connected worker for which is returns true.
func (x *schedule) pickConnected(is func(*simProgram) bool) *simProgram {
	var fit []*simProgram
	for _, p := range x.programs {
		if p.ses != nil && is(p) {
			fit = append(fit, p)
		}
	}
	if len(fit) == 0 {
		return nil
	}
	return fit[x.pick(len(fit))]
}

func anyProgram(*simProgram) bool { return true }

// pickAssignment picks one of the latest tokens.
func (x *schedule) pickAssignment() (assignmentRef, bool) {
	known := x.model.known[max(0, len(x.model.known)-30):]
	if len(known) == 0 {
		return assignmentRef{}, false
	}
	return known[x.pick(len(known))], true
}

// answer makes a worker answer one of its assignments.
func (x *schedule) answer() {
	p := x.pickConnected(func(p *simProgram) bool { return len(p.holds) > 0 && !p.neverAnswers })
	if p == nil {
		return
	}
	i := x.pick(len(p.holds))
	g := p.holds[i]
	p.holds = slices.Delete(p.holds, i, i+1)
	x.sendResult(p.ses, x.outcome(g))
}

// lateAnswer reports an answer that is repeated, lost or invented: in another session,
// in one that has ended, or with another attempt, token or task.
func (x *schedule) lateAnswer() {
	g, ok := x.pickAssignment()
	if !ok {
		return
	}
	r := x.outcome(g)
	switch x.pick(8) {
	case 0:
		r.Attempt += 1 + x.pick(3)
	case 1:
		r.Token ^= 1 << x.pick(64)
	case 2:
		if other, ok := x.pickAssignment(); ok {
			r.TaskID = other.taskID
		}
	}
	ses := g.ses
	if p := x.pickConnected(anyProgram); p != nil && x.pick(2) == 0 {
		ses = p.ses
	} else if len(x.left) > 0 && x.pick(2) == 0 {
		ses = x.left[x.pick(len(x.left))]
	}
	if p := ses.Owner.(*simProgram); p.ses == ses {
		p.holds = slices.DeleteFunc(p.holds, func(h assignmentRef) bool { return h.token == r.Token })
	}
	x.sendResult(ses, r)
}

func (x *schedule) outcome(g assignmentRef) *Result {
	r := &Result{TaskID: g.taskID, Attempt: g.attempt, Token: g.token}
	switch x.pick(8) {
	case 0:
		r.Failure = &task.Failure{Reason: "BROKEN"}
	case 4:
		r.Failure = &task.Failure{Reason: "HANDLER_ERROR", Retry: x.pick(2) == 0}
	case 1, 2:
		r.Failure = &task.Failure{Reason: "BUSY", Retry: true, RetryAfter: time.Duration(max(0, x.pick(300)-100)) * time.Millisecond}
	case 3:
		r.Failure = &task.Failure{Reason: task.ReasonCancelled, Retry: x.pick(2) == 0}
	default:
		r.Output = fmt.Appendf(nil, "%s/%x", g.taskID, g.token)
	}
	if x.badDay && g.ses.WorkerID == "w0" && x.pick(20) > 0 {
		r.Output, r.Failure = nil, &task.Failure{Reason: "HANDLER_ERROR"}
	}
	return r
}

func (x *schedule) sendResult(ses *Session, r *Result) {
	x.note("result %s/%d token=%x from %s: %+v", r.TaskID, r.Attempt, r.Token, ses.WorkerID, r.Failure)
	x.model.result(ses, r)
	x.s.Result(x.model.now, ses, r)
}

func (x *schedule) leave() {
	if p := x.pickConnected(anyProgram); p != nil {
		var all []Leaving
		for {
			l := Leaving{Session: p.ses, Heard: x.model.now.Add(time.Duration(1-x.pick(60)) * time.Millisecond), Broken: x.pick(2) == 0}
			x.note("leave %s: heard %v ago, broken %v", p.id, x.model.now.Sub(l.Heard), l.Broken)
			all = append(all, l)
			x.left = append(x.left, p.ses)
			p.ses = nil
			if p = x.pickConnected(anyProgram); p == nil || x.pick(4) > 0 {
				break
			}
		}
		for _, l := range all {
			x.model.leave(l)
		}
		x.s.Leave(x.model.now, all...)
	} else if len(x.left) > 0 { // leaving twice has no further effect
		x.s.Leave(x.model.now, disconnected(x.model.now, x.left[0]))
		x.s.Drain(x.left[0])
	}
}

func (x *schedule) drain() {
	if p := x.pickConnected(anyProgram); p != nil {
		x.note("drain %s", p.id)
		x.model.drain(p.ses)
		x.s.Drain(p.ses)
	}
}

func (x *schedule) pause() {
	if p := x.pickConnected(anyProgram); p != nil {
		paused := x.pick(3) == 0
		x.note("pause %s: %v", p.id, paused)
		x.model.session(p.ses).paused = paused
		x.s.Pauses.Set(x.model.now, p.ses, paused)
	}
}

func (x *schedule) cancel() {
	ref := Ref{uint32(x.pick(40)), uint32(x.pick(400))} // probably not valid
	if n := len(x.model.jobs); n > 0 {
		ref = x.model.jobs[x.pick(n)].ref
	}
	x.note("cancel %v", ref)
	x.model.cancel(ref, task.CancelClientGone)
	x.s.Cancel(x.model.now, ref, task.CancelClientGone)
}

func (x *schedule) tick() {
	wake, ok := x.s.NextDeadline()
	switch n := x.pick(4); {
	case n == 0 && ok && wake.After(x.model.now):
		x.model.now = wake // exactly then
	case n == 1 && ok && wake.After(x.model.now):
		x.model.now = wake.Add(-1) // just before
	default:
		x.model.now = x.model.now.Add(time.Duration(x.pick(200)) * time.Millisecond)
	}
	x.tickNow()
}

func (x *schedule) tickNow() {
	x.note("tick to %v", x.model.now.Sub(start))
	x.model.tick()
	x.s.Tick(x.model.now)
	x.model.forget()
}

func (x *schedule) progress() {
	if g, ok := x.pickAssignment(); ok {
		x.s.Progress(g.ses, g.token, Progress{Percent: 50})
	}
}

// windDown lets every worker answer and time pass, and verifies that nothing is left in
// the end.
func (x *schedule) windDown() {
	for _, p := range x.programs {
		for p.ses != nil && len(p.holds) > 0 && !p.neverAnswers {
			g := p.holds[0]
			p.holds = p.holds[1:]
			x.sendResult(p.ses, &Result{TaskID: g.taskID, Attempt: g.attempt, Token: g.token, Output: []byte("late")})
			x.checkState()
		}
	}
	for range 10_000 {
		wake, ok := x.s.NextDeadline()
		if !ok {
			break
		}
		if wake.After(x.model.now) {
			x.model.now = wake
		}
		x.tickNow()
		x.checkState()
	}
	if n := len(x.model.jobs) + len(x.model.kept); n > 0 {
		x.model.fail("%d tasks are left when no time limit is", n)
	}
	for _, p := range x.programs {
		if p.ses != nil {
			x.model.leave(disconnected(x.model.now, p.ses))
			x.s.Leave(x.model.now, disconnected(x.model.now, p.ses))
			x.checkState()
		}
	}
	for _, function := range scheduleFunctions {
		x.setSettings(function, task.FunctionLimits{})
	}
	s := x.s
	memory := s.Memory().total() - s.Pools.callErrors.Bytes() - s.Pools.former.bytes // these outlast their functions
	if n := len(s.tasks.byID) + len(s.functions) + s.tasks.timers.Len() + len(s.sessions.byWorker) + s.tasks.kept.len + s.tasks.kept.bytes + memory; n > 0 || s.Counts() != (Counts{}) {
		x.model.fail("tables are left: %+v, %d ids, %d functions, %d timers, %d kept", s.Counts(), len(s.tasks.byID), len(s.functions), s.tasks.timers.Len(), s.tasks.kept.len)
	}
	if used := len(s.assignments.all) - len(s.assignments.unused); used != 0 {
		x.model.fail("%d assignments were never released", used)
	}
}
