package sim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"reparto/client"
	"reparto/gen/reason"
)

// A streaming is how the caller of a story reads its pieces, and what it has got.
type streaming struct {
	pause      time.Duration // after each piece
	stall      time.Duration // after the first one
	leaveAfter int           // pieces; 0: never

	pieces     []string
	firstPiece moment // or never
	left       moment // when the caller has left; or never
	result     string
	err        error
}

// streamAnswers makes calls that stream, and returns when ctx has ended and they have returned.
func (w *world) streamAnswers(ctx context.Context) {
	c := &caller{w: w, name: "streamer", dice: diceOf(w.plan.Seed, "streamer")}
	if w.plan.has(owners) {
		c.owner = "bob"
	}
	smallWindow := grpc.WithStaticStreamWindowSize(64 << 10) // so that a slow caller soon blocks its handler
	c.Client = w.dial(c.name, c.owner, pick(c.dice, 0, anyBalancer), smallWindow)
	var calls sync.WaitGroup
	defer calls.Wait()
	for sleep(ctx, c.dice.between(0, 8*time.Second)) {
		b := c.newBatch()
		s := b.newStream()
		calls.Go(func() { b.stream(s) })
	}
}

func (b *batch) newStream() *story {
	d := b.dice
	s := b.newStory(pick(d, plain, plain, pick(d, b.w.plan.Functions...)))
	s.submitted, s.stream = true, &streaming{firstPiece: never, left: never}
	s.script.Items, s.script.Takes = 1+d.IntN(8), max(s.script.Takes, d.between(0, 6*time.Second))
	s.script.Declines = d.chance(15)
	if d.chance(20) { // more than the windows hold
		s.script.Items, s.script.ItemSize = 40, 16_000
	}
	takesLarge := b.w.plan.MaxPayload == 0 && b.w.plan.MaxMemory >= roomForStreams
	if takesLarge && s.script.Items == 1 { // so large that it counts if it is lost on its way
		s.task.Payload = fmt.Appendf(nil, "%-65536s", s.id)
	}
	switch d.IntN(6) {
	case 0:
		s.stream.pause = d.between(0, 200*time.Millisecond)
	case 1:
		s.stream.stall = d.between(0, pick(d, 5*time.Second, 90*time.Second))
	case 2:
		s.stream.leaveAfter = 1 + d.IntN(s.script.Items)
	}
	return s
}

func (b *batch) stream(s *story) {
	h, t, r := b.w.history, &s.task, s.stream
	h.add(s)
	call := b.Stream(b.w.ctx, client.Task{
		Function: t.Function, Payload: t.Payload, Key: t.Key, Priority: t.Priority, AttemptTimeout: t.AttemptTimeout,
		Timeout: pick(b.dice, 10*time.Second, time.Minute),
	})
	read, wait := 0, r.stall
	for piece, err := range call.Pieces() {
		if err != nil {
			break
		}
		read++
		h.locked(func() {
			r.pieces, r.firstPiece = append(r.pieces, string(piece)), min(r.firstPiece, h.now())
			if read == r.leaveAfter {
				r.left = h.now()
			}
		})
		if read == r.leaveAfter {
			break
		}
		sleep(b.w.ctx, wait+r.pause)
		wait = 0
	}
	out, err := call.Result()
	h.locked(func() {
		s.sent.to, s.refusal = h.now(), reasonOf(err)
		r.result, r.err = string(out.Result), err
		h.counts["stream: "+s.refusal]++
	})
}

var (
	piecesInOrder    = newCheck(wholeStream, "a caller gets the pieces of one attempt, once and in order")
	endIsTrue        = newCheck(wholeStream, "an answer without an error has all its pieces")
	noSecondStart    = newCheck(wholeStream, "no attempt follows the first piece")
	cutCostsNothing  = newCheck(wholeStream, "a stream outlasts a cut connection of its worker, and a slow caller")
	notBegunReturns  = newCheck(wholeStream, "a call that has not begun returns to the queue")
	leavingIsACancel = newCheck(wholeStream, "a caller that leaves cancels its handler")
)

// checkStream: a streamed answer is whole, or ends with an error.
func (f *findings) checkStream(s *story) {
	r := s.stream
	if r == nil || s.sent.to == never {
		return
	}
	about := []*story{s}
	if r.err == nil && f.judges(endIsTrue, false) && len(r.pieces) != s.script.Items {
		f.report(wholeStream, about, "the answer has no error, and %d pieces of %d", len(r.pieces), s.script.Items)
	}
	if s.script.Declines && f.judges(notBegunReturns, false) && s.refusal == string(reason.NotBegun) {
		f.report(wholeStream, about, "an attempt that has not begun has ended the call")
	}
	if len(r.pieces) == 0 {
		return
	}
	source := f.checkPieces(s)
	if source == nil {
		return
	}
	if r.err == nil && r.result != source.result {
		f.report(wholeStream, about, "the pieces are of attempt %d, and the result is %q", source.number, r.result)
	}
	f.checkNoSecondStart(s, source)
	f.checkOutlastsCuts(s, source)
	f.checkLeaving(s, source)
}

// checkPieces returns the attempt whose pieces the caller has got, or reports that there is none.
func (f *findings) checkPieces(s *story) *attempt {
	f.judges(piecesInOrder, false)
	for _, a := range s.attempts {
		var emitted []string
		for i := range min(s.script.Items, len(s.stream.pieces)) {
			emitted = append(emitted, string(itemOf(s.script, a.number, i)))
		}
		if slices.Equal(s.stream.pieces, emitted) {
			return a
		}
	}
	f.report(wholeStream, []*story{s}, "no attempt begins with the pieces %.8q", s.stream.pieces)
	return nil
}

func (f *findings) checkNoSecondStart(s *story, source *attempt) {
	first := s.stream.firstPiece
	f.judges(noSecondStart, false)
	for _, a := range s.attempts {
		if a == source || a.delivery.at < first {
			continue
		}
		// It may have been assigned before the first piece, and have been on its way since.
		delays := func(o *fault) bool { return o.kind != down && !o.hitsStore() && a.meets(o) }
		if f.history.calm(span{s.sent.from, first}, delays) {
			f.report(wholeStream, []*story{s}, "attempt %d arrives after the first piece, at %s", a.number, short(first))
		}
	}
}

// carries reports whether a fault hits a process that carries the pieces of an attempt. They never pass the store.
func (f *findings) carries(a *attempt, o *fault) bool {
	if o.hitsWorker() {
		return o.target == a.worker
	}
	return !o.hitsStore() && (f.plan.Link || o.target == a.delivery.from.name)
}

// roomForStreams is the least memory with which no stream of the simulation may be ended for its unread pieces.
const roomForStreams = 64 << 20

func (f *findings) checkOutlastsCuts(s *story, source *attempt) {
	reconnects := f.plan.ReconnectWindow >= 0 && f.plan.Workers[processNumber(source.worker)].Serves != anyBalancer
	cuts := 0
	worse := func(o *fault) bool {
		if o.kind != breakWorker {
			return f.carries(source, o)
		}
		if o.target == source.worker {
			cuts++
		}
		return o.target == source.worker && (!reconnects || cuts > 1) // the next cut may meet the reconnection
	}
	during := span{source.delivery.at, s.sent.to}
	drained := slices.ContainsFunc(f.history.sessions, func(o *session) bool { // its drain timeout may cut the answer
		return o.worker == source.worker && o.leaving <= during.to && o.to >= during.from
	})
	if !f.judges(cutCostsNothing, drained || !f.history.calm(during, worse)) {
		return
	}
	broken := []reason.Reason{reason.WorkerLost, reason.SendBlocked}
	hasRoom := f.plan.MaxMemory >= roomForStreams
	if hasRoom {
		broken = append(broken, reason.SlowConsumer)
	}
	if hasRoom || !f.plan.Link { // a peer drops what does not fit
		broken = append(broken, reason.StreamBroken)
	}
	if slices.Contains(broken, reason.Reason(s.refusal)) {
		f.report(wholeStream, []*story{s}, "the stream has ended with %v", s.stream.err)
	}
}

func (f *findings) checkLeaving(s *story, source *attempt) {
	left := s.stream.left
	if left == never || source.to < left {
		return
	}
	due := left + 200*time.Millisecond
	cutOff := !f.undisturbed(span{left, due}, func(o *fault) bool { return f.carries(source, o) })
	if f.judges(leavingIsACancel, cutOff) && min(source.to, source.cancelled) > due {
		f.report(wholeStream, []*story{s}, "the handler has not learned by %s that its caller has left", short(due))
	}
}

func (r *streaming) String() string {
	return fmt.Sprintf("streams: pause=%v stall=%v left=%s first piece=%s pieces=%d error=%v",
		r.pause, r.stall, short(r.left), short(r.firstPiece), len(r.pieces), r.err)
}
