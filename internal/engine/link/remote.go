package link

import (
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// remote is a session with the dispatcher in which a peer is the worker, for one of its
// offers. Link.mu guards it.
type remote struct {
	p     *peer
	offer uint32
	tag   string // of the offer
	ses   dispatch.Session
	// running is how many tasks the peer had after the Assign with the number counted, and
	// assigned is the number of the last Assign with tasks.
	running           int
	counted, assigned uint64
	// acked are tokens of results that the peer may delete. The next message carries them;
	// received is the size of these results and of others, in bytes.
	acked    []uint64
	received int
	wire     []*linkpb.Task // reused, since a message is encoded when it is sent
	// kept has the tokens of the results whose acknowledgement has not been sent.
	kept map[uint64]struct{}

	// Collected from one Results:
	output   []dispatch.Output
	saves    []*linkpb.Save
	results  []dispatch.Result
	lost     []dispatch.Loss
	returned []uint64
	slots    *linkpb.Slots
	touched  bool
	reserved int  // of the free slots
	refused  bool // the peer has returned tasks, so the session gets no slots
}

// idle reports whether the peer has none of the session's tasks.
func (r *remote) idle() bool { return r.running == 0 && r.assigned <= r.counted }

// settled reports whether the session may end: the peer would keep an unacknowledged result for ever.
func (r *remote) settled() bool { return r.idle() && (len(r.kept) == 0 || r.ended()) }

// ended reports whether the session has ended.
func (r *remote) ended() bool {
	select {
	case <-r.ses.Ended():
		return true
	default:
		return false
	}
}

// maxWaitingAcks is how many acknowledgements get a message of their own. It is more than a
// busy peer answers between two messages with tasks.
const maxWaitingAcks = 2 * dispatch.MaxLinkTasks

// write sends what the dispatcher has for the peer, until the session ends.
func (r *remote) write() {
	var f dispatch.Frame
	for r.ses.Next(&f) == nil {
		if len(f.Assign)+len(f.Cancel)+len(f.Acked)+len(f.OutputAcks)+len(f.Saved) == 0 {
			continue
		}
		r.p.l.mu.Lock()
		r.acked = append(r.acked, f.Acked...)
		if len(f.Assign)+len(f.Cancel)+len(f.OutputAcks)+len(f.Saved) > 0 || len(r.acked) >= maxWaitingAcks || r.received >= dispatch.MaxFrameBytes {
			r.send(&f)
		} // otherwise the next message or peer.check does it
		r.p.l.mu.Unlock()
	}
}

// send sends a frame. If it can't, the tasks go back, and the next Hello repairs the rest.
func (r *remote) send(f *dispatch.Frame) {
	p, l := r.p, r.p.l
	if p.sessions[r.offer] == r && p.open {
		m := &linkpb.Assign{Conversation: p.conversation, Number: p.sent + 1, Offer: r.offer, Acked: r.acked, OutputAcks: outputAcksToWire(f.OutputAcks)}
		r.fill(m, f.Assign)
		m.Saved = l.savedToWire(f.Saved)
		for _, c := range f.Cancel {
			m.Cancels = append(m.Cancels, &linkpb.Cancel{Token: c.Token, Reason: c.Reason})
		}
		sent := l.send(p.address, &linkpb.Message{Assign: m})
		for _, t := range m.Tasks {
			t.Payload, t.Metadata, t.Inputs, t.Steps, t.RunJournal = nil, nil, nil, nil, nil
		}
		if sent {
			p.sent++
			for _, token := range r.acked {
				delete(r.kept, token)
			}
			r.acked, r.received = r.acked[:0], 0
			if n := len(f.Assign); n > 0 {
				r.assigned = p.sent
				p.handedOver += int64(n)
				p.renewBids()
			}
			return
		}
		p.close()
	}
	tokens := make([]uint64, 0, len(f.Assign))
	for i := range f.Assign {
		tokens = append(tokens, f.Assign[i].Token)
	}
	r.ses.Return(tokens)
}

// fill adds assignments to a message.
func (r *remote) fill(m *linkpb.Assign, all []dispatch.Assignment) {
	now := time.Now()
	for len(r.wire) < len(all) {
		r.wire = append(r.wire, &linkpb.Task{})
	}
	m.Tasks = r.wire[:len(all)]
	own := r.p.l.journals
	if len(own) == 0 { // this balancer has just started
		own = r.p.l.opt.Journals()
	}
	for i, t := range m.Tasks {
		a := &all[i]
		t.TaskId, t.Attempt, t.Token = a.TaskID, int32(a.Attempt), a.Token
		t.Function, t.Payload, t.Metadata = a.Function, a.Payload, a.Metadata
		t.PayloadBlob, t.TakesBlob, t.Inputs = nil, a.TakesBlob, inputsToWire(a.Inputs)
		t.UploadResultAboveBytes = int64(a.UploadResultAbove)
		t.TakesOutput, t.LastAttempt, t.CountedAttempt = a.TakesOutput, a.Last, int32(a.Counted)
		// Not a.TakesSaves, which is that of the offer: the peer may choose a worker of another one.
		t.TakesSaves, t.HasSaves, t.Steps = a.Origin.Durable, a.HasSaves, stepsToWire(a.Steps)
		t.WorkerTag = r.workerTagOf(a)
		t.RunJournal, t.StoredCall = a.Journal, a.Origin.StoredCall
		t.KeySeedHigh, t.KeySeedLow = seedToWire(a.KeySeed)
		t.EnqueueTimeUs = a.EnqueuedMicros
		moreSavesToWire(t, a.More)
		if a.Download != nil { // else the dispatcher has copied it
			t.PayloadBlob = blobToWire(a.Blob)
		}
		left := a.Deadline.Sub(now)
		t.RemainingUs, t.AttemptRemainingUs = max(left.Microseconds(), 1), 0
		if a.AttemptMargin > 0 {
			t.AttemptRemainingUs = max((left - a.AttemptMargin).Microseconds(), 1)
		}
		o := a.Origin
		t.TrialUs = o.Trial.Microseconds()
		t.Principal, t.Key, t.Priority, t.Journal = o.Owner, a.Key, int32(a.Priority), o.Journal.ID
		if o.Durable && t.Journal == 0 && len(own) > 0 {
			t.Journal = own[0].ID
		}
	}
}

// heardResults handles Results.
func (l *Link) heardResults(from string, m *linkpb.Results) {
	p := l.peers[from]
	if p == nil || !p.open || p.conversation != m.Conversation || m.Number <= p.received {
		return // of an earlier conversation, or repeated
	}
	now := time.Now()
	l.heard(from, now)
	if m.Number != p.received+1 { // one is missing
		p.hello()
		return
	}
	p.received, p.seen = m.Number, m.Seen
	if p.ping != 0 && p.seen >= p.ping {
		p.roundTrip, p.ping = now.Sub(p.pingSent), 0
	}
	touched := p.sort(m)
	for _, r := range touched {
		r.apply()
	}
	p.heardReservations(touched)
}

// sort collects the parts of Results in the sessions that they belong to.
func (p *peer) sort(m *linkpb.Results) (touched []*remote) {
	var r *remote
	find := func(offer uint32) bool {
		if r == nil || r.offer != offer {
			r = p.sessions[offer]
		}
		if r != nil && !r.touched {
			r.touched = true
			touched = append(touched, r)
		}
		return r != nil
	}
	for _, x := range m.Output {
		if find(x.Offer) {
			r.output = append(r.output, outputFromWire(x))
		}
	}
	for _, x := range m.Saves {
		if find(x.Offer) {
			r.saves = append(r.saves, x)
		}
	}
	worker := ""
	for _, x := range m.Results {
		if x.WorkerId != "" || x.Failure != nil {
			worker = x.WorkerId
		}
		if find(x.Offer) {
			r.received += len(x.Output)
			r.kept[x.Token] = struct{}{}
			r.results = append(r.results, dispatch.Result{
				TaskID: x.TaskId, Attempt: int(x.Attempt), Token: x.Token, Output: x.Output, Blob: blobFromWire(x.OutputBlob), Failure: failureFromWire(x.Failure), WorkerID: worker,
				Metadata: x.Metadata, OutputItems: x.OutputItems, Suspend: waitsFromWire(x.Suspend),
				JSONString: x.ResultJsonString,
				Journal: task.JournalChange{
					Replace: x.ReplacesRunJournal, Record: x.RunJournal, StepsOverlapped: x.StepsOverlapped,
					Report: task.NewStepReport(x.FailedSteps, x.RepeatedSteps), Reporting: x.Reporting,
				},
			})
			x.Output, x.Suspend, x.RunJournal = nil, nil, nil // l.reader keeps the message
			x.FailedSteps, x.RepeatedSteps = nil, nil
		}
	}
	for _, x := range m.Returned {
		if find(x.Offer) {
			r.returned = append(r.returned, x.Token)
		}
	}
	for _, x := range m.Lost {
		if find(x.Offer) {
			r.lost = append(r.lost, dispatch.Loss{Token: x.Token, WorkerID: x.WorkerId, Counted: x.Counted})
		}
	}
	for _, x := range m.Progress {
		if find(x.Offer) {
			r.ses.Progress(x.Token, dispatch.Progress{Percent: x.Percent, Message: x.Message, WorkerID: x.WorkerId})
			r.ses.RunningStep(x.Token, task.StepTry{Name: x.Step, Number: x.StepTry, LastError: x.StepError})
		}
	}
	for _, x := range m.Slots {
		if find(x.Offer) {
			r.slots = x
		}
	}
	return touched
}

// apply passes the collected parts on to the dispatcher.
func (r *remote) apply() {
	if len(r.output) > 0 {
		r.ses.Output(r.output)
		r.output = nil
	}
	r.applySaves()
	if len(r.results) > 0 {
		r.ses.Results(r.results)
	}
	if len(r.lost) > 0 {
		r.ses.Lost(r.lost)
	}
	if r.slots != nil {
		r.running, r.reserved, r.refused = int(r.slots.Running), int(r.slots.Reserved), len(r.returned) > 0
		r.counted = r.p.seen
	}
	switch {
	case len(r.returned) > 0:
		// Whatever the peer says is free, it has just refused tasks. Its next message counts,
		// so a task that it always refuses is not sent to and fro without a pause.
		r.p.returned += int64(len(r.returned))
		r.ses.Return(r.returned)
	case r.slots != nil && !r.p.self():
		r.ses.SetSlots(int(r.slots.Free + r.slots.Running))
	}
	clear(r.results)
	r.results, r.lost, r.returned, r.slots, r.touched = r.results[:0], nil, nil, nil, false
}

// heardResume handles the peer's message that an Assign is missing.
func (l *Link) heardResume(from string, m *linkpb.Resume) {
	if p := l.peers[from]; p != nil && p.open && p.conversation == m.Conversation {
		p.hello()
	}
}

func failureFromWire(f *linkpb.Failure) *task.Failure {
	if f == nil {
		return nil
	}
	return &task.Failure{
		Reason: f.Reason, Message: f.Message, Retry: f.Retry, RetryAfter: time.Duration(f.RetryAfterUs) * time.Microsecond, Status: string(f.Status), Stack: f.Stack,
		ErrorType: f.ErrorType, Step: f.Step,
	}
}

func blobToWire(b *task.Blob) *linkpb.Blob {
	if b == nil {
		return nil
	}
	return &linkpb.Blob{Key: b.Key, SizeBytes: b.Size, Sha256: b.SHA256[:]}
}

func blobFromWire(b *linkpb.Blob) *task.Blob {
	if b == nil {
		return nil
	}
	o := &task.Blob{Key: b.Key, Size: b.SizeBytes}
	copy(o.SHA256[:], b.Sha256)
	return o
}
