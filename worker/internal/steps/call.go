package steps

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/worker/internal/journal"
	"reparto/worker/internal/output"
	"reparto/worker/internal/standin"
)

// call is one call of the handler.
type call struct {
	kind kind
	// name is that of the call, which for a list of children is not among names.
	name string
	// names are those that it takes, unless it fails.
	names []string
	// content is Observed.Content.
	content uint64
	// outer is the step whose function has made the call, or nil. inside has the IDs of all such steps.
	outer  *call
	inside []journal.ID
	origin origin
	// try is set for a step, and source is for the data that its function emits.
	try    *try
	source output.Source
	// first is the first try of a step, if this call is a later one or the sleep before one. To the handler, and so in
	// the journal's order, these are one call.
	first *call
	// awaits is all that the call waits for, beside its timeout; nil unless it is a wait.
	awaits  *pb.Suspend
	timeout Timeout
	// warned means that the balancer's warning about its wait is logged. Only the call's goroutine uses it.
	warned bool

	// The run's mutex guards the rest.

	// parent is outer, or a step further inside whose function has made the call without its context.
	parent *call
	// id is a Try of group. Both are 0 for a call that has no place in the journal.
	id, group journal.ID
	repeats   int // the argument of that Try
	// failureID is where the journal has its failure. For a step, that is a Try of inAllTries: what group is in the first
	// tries of the steps around it. So a later try of those does not repeat a handled failure.
	failureID, inAllTries journal.ID
	made                  int // Run.clock
	began                 time.Time
	ended                 time.Time // only after a failure
	// retries is the result of triesAgainLater.
	retries bool
	// known means that the journal's order has it from an earlier pass.
	known bool
	open  bool
	// saving means that it counts in Run.saving.
	saving bool
	// spoiled means that an unreadable value or the end of the attempt has made an operation inside it fail, so that
	// its own value must not be saved.
	spoiled bool
	// waits counts its own open wait and those inside it. With one, it does not run.
	waits int
	// openWait is nil unless the call takes turns with other waits.
	openWait *openWait
	// cancelled means that the end of its context has reached it.
	cancelled bool
	// taken are the names of the calls inside it.
	taken []string
	// failures are those that calls inside it have received.
	failures []*received
	// unfollowed are those of them, and not of deeper calls, after which its function has made no call.
	unfollowed []*received
}

// letters are a part of each journal.ID, and so are stored.
var letters = map[kind]byte{
	step: journal.StepKind, sleep: 'z', child: 'c', waitFor: 'w', checkpoint: 'k', receive: 'r',
}

type callKey struct{}

func newCall(ctx context.Context, k kind, name string) *call {
	c := &call{kind: k, name: name}
	if c.outer, _ = ctx.Value(callKey{}).(*call); c.outer != nil {
		c.inside = append(slices.Clip(c.outer.inside), c.outer.id)
	}
	return c
}

// whole returns the call that the handler has made.
func (c *call) whole() *call { return cmp.Or(c.first, c) }

// decides reports whether the call is a step whose failure is a decision.
func (c *call) decides() bool { return c.try != nil && c.try.options.Decision }

// continues reports whether the handler does not get this outcome of the call, because a try of its step follows.
func (c *call) continues(failed bool) bool {
	if c.kind == sleep {
		return c.first != nil && !failed
	}
	return c.try != nil && c.try.next != nil
}

// path identifies one call of a step's function in all passes.
func (c *call) path() string {
	path := c.name
	if c.repeats > 0 {
		path = fmt.Sprint(path, "~", c.repeats+1)
	}
	if c.outer != nil {
		path = c.outer.path() + "/" + path
	}
	return path
}

// depth returns how many open steps are around the call.
func (c *call) depth() (n int) {
	for parent := c.parent; parent != nil; parent = parent.parent {
		if parent.open {
			n++
		}
	}
	return n
}

// do makes a call. done reports under the mutex whether the task has its outcome; otherwise work gets it.
func (r *Run) do(ctx context.Context, c *call, done func() bool, work func() error) (err error) {
	c.origin = originOfCaller()
	replayed, saved, err := r.enter(ctx, c, done)
	if err != nil {
		r.NoteStop(ctx, err)
		return err
	}
	finished := false
	defer func() {
		if !finished {
			r.abandon(ctx, c, recover())
		}
	}()
	var earlier *replay
	if replayed != nil {
		earlier = r.replay(ctx, c, replayed)
	}
	if earlier != nil {
		err = earlier.err
		if c.try != nil {
			c.try.next = replayed.Next
		}
	} else if !saved {
		err = work()
	}
	finished = true
	r.receive(ctx, c, outcome{err: err, replay: earlier})
	r.NoteStop(ctx, err)
	if r.IsRehearsal() && r.host.Attempt.Err() != nil {
		return context.Cause(r.host.Attempt)
	}
	if earlier != nil && replayed.Panicked {
		earlier.panicAgain(c)
	}
	return err
}

// abandon ends a call whose work has panicked with a value, and panics again. nil means runtime.Goexit.
func (r *Run) abandon(ctx context.Context, c *call, value any) {
	if value == nil {
		r.receive(ctx, c, outcome{err: ErrReturned})
		return
	}
	r.receive(ctx, c, outcome{err: PanicError(value), panicked: true})
	panic(value)
}

// enter opens a call. It returns the failure of an earlier pass, if any, and whether the task has an outcome.
func (r *Run) enter(ctx context.Context, c *call, done func() bool) (_ *journal.Failure, saved bool, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.observe(c, false)
	if err := r.closed(c); err != nil {
		return nil, false, err
	}
	saved = done()
	if err := r.claim(c); err != nil {
		return nil, false, err
	}
	r.clock++
	c.made, c.began, c.open = r.clock, time.Now(), true
	c.parent = r.lineages.around(c.outer)
	r.firstRoot = cmp.Or(r.firstRoot, c.origin.root)
	// The winner of a race may have its outcome before another goroutine makes a call.
	if r.open > c.depth() || c.origin.root != r.firstRoot {
		r.journal.SetParallel()
	}
	r.open++
	r.waits.running++
	r.identify(c)
	if c.first == nil {
		r.announce(ctx, c)
	}
	if c.id == 0 {
		return nil, false, nil
	}
	failure := r.journal.Failure(c.failureID)
	if failure == nil {
		r.enlist(c, saved)
	}
	if c.kind == receive {
		r.receiving[c.name] = true
	}
	if saved || failure != nil {
		r.noteReplayed(c)
	}
	if saved && failure == nil && !c.continues(false) {
		r.expectOutcome(c)
	}
	return failure, saved, nil
}

// announce notes that the handler has made a call.
func (r *Run) announce(ctx context.Context, c *call) {
	if len(r.failures.all) > 0 {
		if ctx.Err() == nil && c.kind != waitFor {
			r.handle(c)
		}
		if c.kind != checkpoint {
			r.follow(c)
			r.trail = append(r.trail, c)
		}
	}
	if r.sight != nil {
		r.sight(c)
	}
	if c.id != 0 {
		c.known = r.order.Call(c.id, c.inside, c.origin.own())
	}
}

// expectOutcome notes that the handler will get the outcome of a call soon, without further calls inside it.
func (r *Run) expectOutcome(c *call) {
	r.passTries(c)
	r.order.Replay(c.whole().id)
}

// orderedCheckpoints is how many checkpoints of one name have a place in the journal. A handler may make millions,
// and once it continues at one, it does not repeat those before.
const orderedCheckpoints = 16

func (r *Run) identify(c *call) {
	var outer journal.ID
	if c.outer != nil {
		outer = c.outer.id
	}
	group := outer.Inner(letters[c.kind], c.name)
	if c.kind == checkpoint && (r.checkpoints.resumed() || r.tries[group] == orderedCheckpoints) {
		return
	}
	c.repeats = r.tries[group]
	c.group, c.id = group, group.Try(c.repeats)
	c.inAllTries, c.failureID = c.group, c.id
	if c.kind == step && c.outer != nil {
		c.inAllTries = c.outer.inAllTries.Inner(letters[step], c.name)
		if r.journal.Failure(c.id) == nil { // 0.5.0 has stored it there
			c.failureID = c.inAllTries.Try(c.repeats)
		}
	}
	if c.kind == waitFor || c.kind == checkpoint {
		r.tries[group]++
	}
}

func (r *Run) observe(c *call, begins bool) {
	if r.host.Observe != nil {
		r.host.Observe(Observed{string(c.kind), c.name, c.content, c.outer != nil, r.waits.over.Load(), begins})
	}
}

// closed returns why no call may begin any more, or nil.
func (r *Run) closed(c *call) error {
	switch {
	case r.unreadable != nil: // not that error, which a loop over signals would skip for ever
		r.spoilSteps(c.outer)
		return ErrSuspended
	case r.waits.over.Load():
		r.turnAway(c)
		return ErrSuspended
	case r.phase == returned:
		return ErrReturned
	}
	return context.Cause(r.host.Attempt)
}

func (r *Run) claim(c *call) error {
	for _, name := range c.names {
		if err := r.checkName(name, c.kind); err != nil {
			return err
		}
	}
	for _, name := range c.names {
		r.used[name] = c.kind != checkpoint
	}
	for outer := c.outer; outer != nil && c.kind != checkpoint; outer = outer.outer {
		outer.taken = append(outer.taken, c.names...)
	}
	return nil
}

const nameRule = "a name has 1 to 128 bytes of UTF-8, without control characters"

// ValidName reports whether a call or a signal may have this name.
func ValidName(name string) bool {
	return name != "" && len(name) <= maxNameLen && utf8.ValidString(name) &&
		!strings.ContainsFunc(name, unicode.IsControl)
}

func (r *Run) checkName(name string, k kind) error {
	e, saved := r.saved[name]
	_, isUsed := r.used[name] // also by a checkpoint
	switch {
	case !ValidName(name):
		return Misuse(name, reason.InvalidStep, nameRule)
	case saved && e.kind != k && !isUsed:
		return needsRollback(name, reason.StepNameReused,
			fmt.Sprintf("the run has saved this name as a %s, and now it is a %s", e.kind, k))
	case saved && e.kind != k:
		return Misuse(name, reason.StepNameReused,
			fmt.Sprintf("the task has a %s of this name: give the %s another one", e.kind, k))
	case r.used[name]:
		return Misuse(name, reason.StepNameReused, "the handler has used this name already: in a loop, add the index to it")
	}
	return nil
}

// outcome is how a call ends.
type outcome struct {
	err      error
	panicked bool
	// replay is set if err is from an earlier pass.
	replay *replay
}

// receive closes a call when it is the turn of its outcome.
func (r *Run) receive(ctx context.Context, c *call, o outcome) {
	var savedError []byte
	if o.err != nil && o.replay == nil && !r.host.Dry && !r.waits.over.Load() {
		savedError = standin.Save(o.err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	defer r.leave(c, o.err != nil)
	if c.awaits != nil && c.kind != receive { // a receive has had its turn before it took a signal
		r.awaitTurn(ctx, c)
	}
	if r.host.Attempt.Err() != nil {
		r.order.Close() // others may wait for this outcome
		if o.err != nil && c.kind == step {
			r.cutOff = cmp.Or(r.cutOff, c.name)
		}
	}
	counts := func() bool { return r.phase == live && r.host.Attempt.Err() == nil && r.unreadable == nil }
	if c.continues(o.err != nil) {
		r.order.PassInside(c.id)
	} else if c.id != 0 && counts() {
		r.passTries(c)
		r.order.Receive(c.whole().id, c.inside, c.origin.own())
	}
	if !counts() {
		return
	}
	if o.err != nil && !r.stopped {
		r.fail(ctx, c, o, savedError)
	}
	for _, inner := range c.failures {
		inner.enclosed = true
	}
}

func (r *Run) leave(c *call, failed bool) {
	if failed && c.kind != waitFor && c.kind != checkpoint {
		r.tries[c.group]++
		for _, name := range slices.Concat(c.names, c.taken) { // the next try makes the inner calls again
			delete(r.used, name)
		}
	}
	if c.kind == receive {
		delete(r.receiving, c.name)
	}
	r.endTurn(c)
	c.open = false
	r.open--
	if c.saving {
		r.saving--
	}
	if c.waits == 0 {
		r.waits.running--
	}
	r.signalChange()
	r.noteActivity()
}
