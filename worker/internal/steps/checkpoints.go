package steps

import (
	"bytes"
	"context"
	"hash/maphash"
	"time"

	pb "reparto/gen/reparto/v1"
)

// longestHold is how long a pass counts as a replay after its last replayed call.
const longestHold = time.Second

// checkpoints holds back the checkpoints and the progress of a replay, which earlier passes have written already. The
// run's mutex guards it.
type checkpoints struct {
	// uses has the names that this pass has read or written.
	uses map[string]*use
	// resumedAt is the Run.clock at which the handler has last read a saved value; 0 if it has not.
	resumedAt int
	// moved means that the handler has changed a cursor.
	moved bool

	// replays means that the task had calls to replay when the pass began. It does so until holdUntil.
	replays   bool
	holdUntil time.Time
	held      []*use
	progress  func() // sends the last report; nil if none is held
	timer     *time.Timer
	flushing  bool

	// begun means that the pass has begun something new. Until then, lastReplayed is the last replayed call, and changed
	// is a stored checkpoint that the handler has read and then changed.
	begun        bool
	lastReplayed *call
	changed      string
}

// use is what a pass has done with a checkpoint.
type use struct {
	name string
	// first is what the task had before.
	first entry
	// readAt is the Run.clock at which the handler has read that; 0 if it has not. Such a checkpoint is a cursor.
	readAt int
	// outlived is how many failures of the pass precede its last change.
	outlived int
	// value is that of a held checkpoint, or nil.
	value []byte
}

func (r *Run) useOf(name string) (_ *use, isNew bool) {
	cs := &r.checkpoints
	if u := cs.uses[name]; u != nil {
		return u, false
	}
	if cs.uses == nil {
		cs.uses = map[string]*use{}
	}
	cs.uses[name] = &use{name: name, first: r.saved[name]}
	return cs.uses[name], true
}

// Saved returns the value of a checkpoint or a step.
func (r *Run) Saved(name string) (value []byte, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	u, isNew := r.useOf(name)
	if isNew {
		r.clock++
		u.readAt = r.clock
	}
	e := r.saved[name]
	if u.value != nil {
		e = entry{kind: checkpoint, value: u.value}
	}
	ok = e.kind == checkpoint || e.kind == step
	if ok {
		r.checkpoints.resumedAt = r.clock
	}
	return e.value, ok
}

// Resumed reports whether Saved has returned a value.
func (r *Run) Resumed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.checkpoints.resumed()
}

var contentSeed = maphash.MakeSeed()

// Checkpoint replaces the value of a checkpoint.
func (r *Run) Checkpoint(ctx context.Context, name string, value []byte) error {
	c := newCall(ctx, checkpoint, name)
	c.names = []string{name}
	if r.host.Observe != nil {
		c.content = maphash.Bytes(contentSeed, value)
	}
	return r.do(ctx, c, func() bool { return false }, func() error {
		if r.hold(name, value) {
			return nil
		}
		if err := r.begin(ctx, c); err != nil {
			return err
		}
		return r.write(name, value)
	})
}

func (r *Run) write(name string, value []byte) error {
	_, err := r.send(r.host.Attempt, name, &pb.Save{Steps: []*pb.Step{{Name: name, Value: value, Replace: true}}})
	return err
}

// hold reports whether a checkpoint need not be written now. A cursor is not held: the next pass would not repeat it.
func (r *Run) hold(name string, value []byte) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	cs := &r.checkpoints
	u, _ := r.useOf(name)
	moves := u.readAt > 0 && !bytes.Equal(value, r.saved[name].value)
	if moves {
		r.moveCursor(u)
	}
	// Until the call after a replayed failure has come, this pass may turn out to be void.
	if !cs.holds() || moves && (len(r.sequels.expected) == 0 || r.IsRehearsal()) {
		u.value = nil
		return false
	}
	if u.value == nil {
		cs.held = append(cs.held, u)
	}
	u.value = value
	r.flushLater()
	return true
}

func (cs *checkpoints) holds() bool { return cs.replays && time.Now().Before(cs.holdUntil) }

// Progress calls report, which must not block, now or when the replay is over. It accepts a nil run.
func (r *Run) Progress(report func()) {
	if r == nil {
		report()
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.IsRehearsal():
	case r.checkpoints.holds() && r.phase != returned:
		r.checkpoints.progress = report
		r.flushLater()
	default:
		r.checkpoints.progress = nil
		report()
	}
}

// moveCursor notes that the handler changes a checkpoint that it has read.
func (r *Run) moveCursor(u *use) {
	for _, f := range r.failures.all[u.outlived:] {
		if f.at > u.readAt && r.recorded(f) && !f.entry.Outlived {
			f.entry.Name, f.entry.Outlived = f.name, true
			r.journal.Changed(f.call.failureID)
			r.acceptTurn(f)
		}
	}
	u.outlived = len(r.failures.all)
	cs := &r.checkpoints
	cs.moved = true
	if cs.begun || u.first.kind != checkpoint || r.journal.Parallel() {
		return
	}
	cs.changed = u.name
	if c := cs.lastReplayed; c != nil && c.kind == receive && c.made > u.readAt {
		r.host.Warn(Warning{Name: u.name, Message: countsTwice, Unproven: true})
	}
}

// explainsTurn reports whether a cursor may be why another call follows a failure than in an earlier pass.
func (cs *checkpoints) explainsTurn(f *received) bool {
	return cs.resumedAfter(f) || cs.resumed() && f.entry.Outlived
}

// resumed reports whether the handler has read a saved value, so that it may make other calls than earlier passes did.
func (cs *checkpoints) resumed() bool { return cs.resumedAt > 0 }

// resumedAfter reports whether the handler has read a saved value since it got a failure.
func (cs *checkpoints) resumedAfter(f *received) bool { return cs.resumedAt >= f.at }

const countsTwice = "a replay changes a checkpoint that it has read, and so counts twice: keep totals in variables, " +
	"which each pass computes again, and read a cursor just before its loop"

// noteReplayed is called for each call that has its outcome from an earlier pass.
func (r *Run) noteReplayed(c *call) {
	cs := &r.checkpoints
	cs.holdUntil, cs.lastReplayed = c.began.Add(longestHold), c
	// An earlier pass has got beyond this call, so it has made that change too.
	if cs.changed != "" && !cs.begun && c.kind != waitFor && c.kind != child && !r.journal.Parallel() {
		r.host.Warn(Warning{Name: cs.changed, Message: countsTwice})
		cs.changed = ""
	}
}

// endReplay is called before a call begins something.
func (r *Run) endReplay(c *call) {
	cs := &r.checkpoints
	if c.kind != checkpoint {
		if c.whole().known && r.order.Replaying() { // other goroutines are still on their way
			return
		}
		cs.begun, cs.holdUntil = true, time.Time{}
	}
	r.flush()
}

func (r *Run) flushLater() {
	cs := &r.checkpoints
	if cs.timer != nil {
		return
	}
	cs.timer = time.AfterFunc(time.Until(cs.holdUntil), func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		cs.timer = nil
		switch {
		case r.phase == returned:
		case cs.holds():
			r.flushLater()
		default:
			r.flush()
		}
	})
}

// flush writes what is held and differs from the stored value. It releases r.mu meanwhile. The handler can't get a
// refusal any more, so that fails the attempt.
func (r *Run) flush() {
	cs := &r.checkpoints
	for cs.flushing && r.awaitChange(r.host.Attempt) {
	}
	if r.stopped || cs.flushing {
		return
	}
	if cs.progress != nil {
		cs.progress()
		cs.progress = nil
	}
	for len(cs.held) > 0 && !r.stopped {
		u := cs.held[0]
		if u.value == nil || bytes.Equal(u.value, r.saved[u.name].value) {
			u.value, cs.held = nil, cs.held[1:]
			continue
		}
		value := u.value
		cs.flushing = true
		r.mu.Unlock()
		err := r.write(u.name, value)
		r.mu.Lock()
		cs.flushing = false
		r.signalChange()
		if err != nil {
			r.stop(err)
		}
	}
}
