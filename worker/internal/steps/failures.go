package steps

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/worker/internal/failure"
	"reparto/worker/internal/journal"
	"reparto/worker/internal/standin"
)

// received is a failure that the handler has got in this pass.
type received struct {
	// call is nil for the failure of a child, which needs no entry in the journal.
	call *call
	// name is that of the call or the child.
	name string
	key  any // of its error
	// text is that of its error, and root that of the innermost cause.
	text, root string
	at         int // Run.clock
	// entry is nil if the journal has none.
	entry *journal.Failure
	// replay is nil if it has happened in this pass.
	replay *replay
	// echo means that a cancellation without a deadline has ended the call.
	echo bool
	// resumed is Run.resumed at that time.
	resumed bool
}

// failures has those of a pass. The run's mutex guards it.
type failures struct {
	all []*received
	// keys has those of their errors.
	keys map[any]bool
	// unfollowed are the handler's own, after which it has made no call. A step's are in its call.
	unfollowed []*received
	// unacted are those whose entries lack Acted.
	unacted []*received
	// timeouts are those of them that are decisions, on which a sleep, a receive or a checkpoint acts too.
	timeouts []*received
	// doubts has, by Failure.Then, the replayed ones after which the handler has not yet made that call.
	doubts map[journal.ID][]*received
	// diverged means that it has done something else instead, so this pass must not go on.
	diverged bool
	// postponed are the waits with which the last pass has ended, if this one is its rehearsal.
	postponed []*pb.Suspend

	// calledAt is the last Run.clock at which a call that can begin something was made.
	calledAt int
	// place is that of the last step or child, and elsewhereAt the last Run.clock of one from another place.
	place                uint64
	placeAt, elsewhereAt int

	// causes caches the results of isCause, by key.
	causes map[any]bool
}

// keyOf returns the identity of an error.
func keyOf(err error) any {
	if reflect.ValueOf(err).Comparable() {
		return err
	}
	return [2]any{reflect.TypeOf(err), standin.Text(err)}
}

// maxCauses limits the search in an error, which may wrap itself.
const maxCauses = 100_000

func rootText(err error) string {
	for range 100 {
		causes := standin.Causes(err)
		if len(causes) == 0 {
			break
		}
		err = causes[0]
	}
	return standin.Text(err)
}

// add notes that a call inside outer, or else the handler, gets err.
func (r *Run) add(f *received, err error, outer *call) {
	fs := &r.failures
	r.clock++
	f.key, f.text, f.root, f.at = keyOf(err), standin.Text(err), rootText(err), r.clock
	if f.echo && fs.isCause(err) { // the error is that of the sibling that has caused the cancellation
		f.key, f.text = nil, ""
	}
	if fs.keys == nil {
		fs.keys, fs.causes, fs.doubts = map[any]bool{}, map[any]bool{}, map[journal.ID][]*received{}
	}
	fs.keys[f.key] = true
	if !f.echo {
		delete(fs.causes, f.key)
	}
	fs.all = append(fs.all, f)
	for ; outer != nil; outer = outer.outer {
		outer.failures = append(outer.failures, f)
	}
}

// Failed notes that a call gives the handler err for an outcome that the task has, such as the failure of a child.
// name is that of the outcome. It returns err.
func (r *Run) Failed(ctx context.Context, name string, err error) error {
	if err == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	outer, _ := ctx.Value(callKey{}).(*call)
	r.add(&received{name: name}, err, outer)
	return err
}

// fail notes the failure of a call. savedError is nil unless it is new, and the journal is kept.
func (r *Run) fail(ctx context.Context, c *call, o outcome, savedError []byte) {
	if o.replay == nil && len(c.failures) > 0 {
		r.forget(o.err, c.failures)
	}
	if c.try != nil && c.try.next != nil {
		r.keepTry(c, savedError)
		return
	}
	cancel := journal.NotCancelled
	if o.replay != nil {
		cancel = o.replay.cancel
	} else if c.cancelled && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		cancel = journal.TimedOut
	} else if c.cancelled {
		cancel = journal.Cancelled
	}
	f := &received{call: c, entry: r.journal.Failure(c.id), replay: o.replay, echo: cancel == journal.Cancelled}
	f.name, f.resumed, c.ended = c.name, r.resumed, time.Now()
	r.add(f, o.err, c.outer)
	if f.entry == nil && savedError != nil && c.kind != checkpoint {
		f.entry = &journal.Failure{Error: savedError, Panicked: o.panicked, Cancel: cancel}
		f.entry.Decision = errors.Is(o.err, failure.ErrWaitTimeout)
		f.entry.Took = min(time.Since(c.began), journal.LongestTook)
		r.journal.Fail(c.id, c.group, f.entry)
	}
	if f.entry == nil {
		return
	}
	r.takePostponed(f)
	if o.replay != nil && !f.echo && (!f.entry.Rehearsed || r.trail.second) {
		r.trail.copies = append(r.trail.copies, f)
	}
	if !f.entry.Acted {
		r.failures.unacted = append(r.failures.unacted, f)
	}
	if !f.entry.Acted && f.entry.Decision {
		r.failures.timeouts = append(r.failures.timeouts, f)
	}
	if then := f.entry.Then; then == 0 {
		list := r.unfollowedIn(c.outer)
		*list = append(*list, f)
	} else if o.replay != nil && !f.echo {
		r.doubt(f)
	}
}

func (r *Run) unfollowedIn(outer *call) *[]*received {
	if outer == nil {
		return &r.failures.unfollowed
	}
	return &outer.unfollowed
}

// follow notes that a call comes after the failures so far. alive means that its context has not ended.
func (r *Run) follow(c *call, alive bool) {
	fs := &r.failures
	if len(fs.all) == 0 {
		return
	}
	if alive && c.kind != waitFor {
		fs.calledAt = c.made
		for _, f := range fs.timeouts {
			f.entry.Acted = true
			r.journal.Changed(f.call.id)
		}
		fs.timeouts = nil
	}
	if c.kind == checkpoint {
		return
	}
	if doubts, doubted := fs.doubts[c.id]; doubted {
		for _, f := range doubts {
			r.setRehearsed(f)
		}
		delete(fs.doubts, c.id)
		r.signalChange()
	}
	unfollowed := r.unfollowedIn(c.outer)
	for _, f := range *unfollowed {
		f.entry.Then = c.id
		r.journal.Changed(f.call.id)
	}
	*unfollowed = nil
	if alive && (c.kind == step || c.kind == child || c.kind == receive) {
		r.act(c)
	}
}

// act notes that a step or a child follows the failures so far.
func (r *Run) act(c *call) {
	fs := &r.failures
	if c.origin.place != fs.place {
		fs.place, fs.elsewhereAt = c.origin.place, fs.placeAt
	}
	fs.placeAt = c.made
	if n := len(fs.unacted); n > 0 && fs.unacted[0].call.group == c.group && fs.unacted[n-1].call.group == c.group {
		return // a loop over one name
	}
	fs.unacted = slices.DeleteFunc(fs.unacted, func(f *received) bool {
		if f.call.group == c.group {
			return false
		}
		if f.entry.Mode != journal.RunAgain || !f.resumed {
			f.entry.Acted = true
			r.journal.Changed(f.call.id)
		}
		return true
	})
}

// isCause reports whether the error of a cancellation names a failure. All siblings ask that for the same error.
func (fs *failures) isCause(err error) bool {
	key := keyOf(err)
	is, known := fs.causes[key]
	if !known && len(fs.all) > 0 {
		is = len(fs.named(err, fs.all)) > 0
		fs.causes[key] = is
	}
	return is
}

// named returns the nearest of some failures that err is, wraps or joins. If there are none, it returns those whose
// text it has, as after fmt.Errorf with %v. Of several with one error, the last ones count.
func (fs *failures) named(err error, among []*received) (found []*received) {
	if err == nil || len(among) == 0 {
		return nil
	}
	wanted := map[any]int{}
	for next, left := []error{err}, maxCauses; len(next) > 0 && left > 0; left-- {
		if key := keyOf(next[0]); fs.keys[key] {
			wanted[key]++
		} else {
			next = append(next, standin.Causes(next[0])...)
		}
		next = next[1:]
	}
	for _, f := range slices.Backward(among) {
		if wanted[f.key] > 0 {
			wanted[f.key]--
			found = append(found, f)
		}
	}
	if len(wanted) > 0 {
		return found
	}
	return mentioned(standin.Text(err), among)
}

func mentioned(text string, among []*received) (found []*received) {
	for _, f := range slices.Backward(among) {
		if f.text == "" {
			continue
		}
		if before, after, has := strings.Cut(text, f.text); has {
			found = append(found, f)
			text = before + "\x00" + after
		}
	}
	return found
}
