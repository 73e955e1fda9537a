package dispatch

import (
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
)

// Assignment is a task for a worker.
type Assignment struct {
	TaskID   string
	Attempt  int
	Token    uint64
	Function string
	Key      string
	Owner    string
	Payload  []byte
	// Blob is set if the payload is in the blob store. Download then says where the worker
	// gets it; it is nil for a worker that can't download: that one gets the Payload.
	Blob     *task.Blob
	Download *Download
	// Inputs are the outcomes of the task's dependencies, if the worker takes them, and its children.
	Inputs []Input
	// Steps are the saved steps and checkpoints, and the sleeps that are over.
	Steps []task.Step
	// Journal has the records of the run's journal.
	Journal [][]byte
	More    *MoreSaves   // may be nil
	KeySeed task.KeySeed // zero unless the task is durable
	// EnqueuedMicros is when a durable task was enqueued, in microseconds since 1970.
	EnqueuedMicros int64
	// TakesSaves means that the worker may send saves, and HasSaves that an earlier one has.
	TakesSaves, HasSaves bool
	// TakesBlob means that the worker may upload the result to the blob store.
	TakesBlob bool
	// TakesOutput means that the worker may send output.
	TakesOutput bool
	Priority    uint8 // 1 to 5
	Last        bool  // a failure of this attempt uses up MaxAttempts
	// Counted is one more than the attempts that have failed; 0: unknown.
	Counted  uint8
	Metadata map[string]string
	Deadline time.Time
	// UploadResultAbove is as in task.Task, and at most Options.MaxPayload.
	UploadResultAbove int
	// AttemptMargin is how long before Deadline this attempt times out; 0: at Deadline.
	AttemptMargin time.Duration
	// Fetched means that payload and metadata were read from the store for this attempt.
	Fetched bool
	// Foreign means that the task belongs to another balancer.
	Foreign bool
	// Origin is set if the worker is another balancer. Do not modify it.
	Origin *Origin
	// Queued is when it entered the send queue, after the start of the Dispatcher. It is not sent.
	Queued time.Duration
}

// Cancel asks a worker to stop an assignment.
type Cancel struct {
	TaskID string
	Token  uint64
	Reason string
	// Elsewhere says that the worker got the assignment in another session.
	Elsewhere bool
}

// assign puts a task into its session's send queue, or first has its payload read from the
// store. The caller holds d.mu.
func (d *Dispatcher) assign(e *balance.Effect) {
	ses := e.Session.Owner.(*session)
	if !d.sessions.has(ses) && e.Durable {
		return // the worker left during the write, and the task waits again
	}
	if d.logTasks {
		d.log.Debug("task assigned", "task_id", e.TaskID, "worker_id", ses.workerID, "attempt", e.Attempt)
	}
	metadata, carry := e.Task.Metadata, map[string]string(nil)
	if d.trails != nil && !e.Foreign {
		metadata, carry = d.trails.assigned(ses, e)
	}
	a := Assignment{
		TaskID: e.TaskID, Attempt: e.Attempt, Token: e.Token, Last: e.Task.Last, Counted: e.Task.Counted,
		Function: e.Task.Function, Payload: e.Task.Payload, Metadata: metadata, Deadline: d.clock.real(e.Task.Deadline),
		AttemptMargin: e.Task.AttemptMargin, Origin: e.Task.Origin, Key: e.Task.Key, Priority: e.Task.Priority,
		Blob: e.Task.Blob, TakesOutput: d.takesOutput(e),
		TakesSaves: ses.core.Saves && (e.Durable || e.Foreign && d.state.ForeignSaves(ses.core, e.Token).Receiver != nil), HasSaves: e.Task.HasSaves,
		KeySeed: e.Task.KeySeed, Owner: e.Task.Owner, EnqueuedMicros: e.Task.EnqueuedMicros,
	}
	if ses.core.Blobs && d.opt.Blobs != nil {
		a.TakesBlob = e.Task.TakesBlob
		a.UploadResultAbove = min(e.Task.UploadResultAbove, d.opt.MaxPayload) // the owner's limit may be higher
	}
	if e.Foreign {
		seed := d.delivery.seeds[e.Ref]
		a.KeySeed, a.EnqueuedMicros = seed.key, seed.enqueuedMicros
		a.Foreign = true
	}
	if d.delivery.misdirected.intercept(ses, &a) {
		return
	}
	if e.Ref == d.delivery.foreign.task {
		a.Inputs, a.Steps = d.delivery.foreign.inputs, d.delivery.foreign.steps
		a.Journal, a.More = d.delivery.foreign.journal, d.delivery.foreign.more
	}
	switch after, run, parent := neededNotes(e), d.runs.neededSaves(e), d.runs.neededParentCheck(e); {
	case after != nil || run != nil || parent != nil:
		f := &fetch{ses: ses, a: a, carry: carry, absent: e.Task.Absent, after: after, run: run, parent: parent}
		f.cleanUp = d.runs.neededCleanUpCheck(e)
		d.page(f, e.Task.After)
		d.fetch(f)
	case e.Task.Absent:
		if !d.sendPaged(ses, a, carry) {
			d.fetch(&fetch{ses: ses, a: a, carry: carry, absent: true})
		}
	case a.Blob != nil:
		if !e.Durable {
			ses.reserve()
		}
		d.fetchBlob(ses, a)
	case e.Durable:
		d.putDurable(ses, a)
	default:
		d.delivery.addAssignment(ses, a)
	}
}

// putDurable puts a durable task into its session's send queue, where it was reserved. The
// caller holds d.mu.
func (d *Dispatcher) putDurable(ses *session, a Assignment) {
	d.state.Posted(d.now(), ses.core, a.Token)
	ses.stagedReserved++
	d.delivery.addAssignment(ses, a)
}

// releaseForeign frees the content of the foreign tasks in a frame that was taken from the send queue.
func (s *session) releaseForeign(f *Frame) {
	for i := range f.Assign {
		if f.Assign[i].Foreign {
			s.foreignSent(f.Assign[i:])
			return
		}
	}
}

func (s *session) foreignSent(all []Assignment) {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	for i := range all {
		s.d.state.Handovers.ForeignSent(s.core, all[i].Token)
	}
}
