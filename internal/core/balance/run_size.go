package balance

import (
	"fmt"

	"reparto/gen/reason"
	"reparto/internal/core/task"
)

// All that a task has saved goes to the worker of each attempt. So it must fit into one message with the payload,
// unless the worker takes pages. Then it may grow to Options.MaxSavedBytes, and the task becomes task.Task.Paged.

// savedShare is the part of Options.MaxSavedBytes up to which something is accepted, in quarters. Results of children
// and signals come without the handler's doing, so they leave room for its steps.
type savedShare int

const signalsShare, resultsShare, stepsShare savedShare = 2, 3, 4

func (s *State) savedLimit(share savedShare) int { return s.opt.MaxSavedBytes / 4 * int(share) }

// messageBytes returns the size of an assignment of e with all its saves.
func (e *entry) messageBytes() int {
	n := int(e.size)
	if e.task.Blob != nil {
		life := e.task.Run().Life
		n = e.task.InputBytes() + int(life.PayloadBytes-life.Growth)
	}
	if e.task.Paged {
		n += e.task.Run().SavedBytes()
	}
	return n
}

// lacksRoomFor returns why e can't save so many more bytes, or an empty text.
func (s *State) lacksRoomFor(e *entry, more int, share savedShare) string {
	run, size := e.task.Run(), e.messageBytes()+more
	switch saved, limit := run.SavedBytes()+more, s.savedLimit(share); {
	case size <= s.opt.MaxInputBytes:
	case !run.TakesPages:
		return fmt.Sprintf("the task's payload, steps and results of children have %d bytes; at most %d are allowed: "+
			"save less, continue in a detached child, raise --max-payload, or update its worker and all balancers",
			size, s.opt.MaxInputBytes)
	case saved > limit:
		return fmt.Sprintf("the task's steps, results of children and signals have %d bytes; at most %d are allowed: "+
			"save less, start children with omit_result, or continue in a detached child", saved, limit)
	}
	return ""
}

// checkValueSizes returns a *task.StepError for a step that no message could hold.
func (s *State) checkValueSizes(steps []task.Step) error {
	for i := range steps {
		if size := len(steps[i].Value); steps[i].Kind.HasUserValue() && size > s.opt.MaxInputBytes {
			return task.StepErrorf(reason.NotesTooLarge,
				"the value of %q has %d bytes; at most %d are allowed: save a reference to it, or raise --max-payload",
				steps[i].Name, size, s.opt.MaxInputBytes)
		}
	}
	return nil
}

// fitEnding returns the outcome of a child, or a failure in its place if e has no room for the result. The
// handler can catch that, and one that does not wait for the child never sees it.
func (s *State) fitEnding(e *entry, end *task.Ending) *task.Ending {
	more := task.OutcomeBytes(end.TaskID, end.Bytes)
	if end.State != task.Succeeded || more == 0 {
		return end
	}
	if why := s.lacksRoomFor(e, more, resultsShare); why != "" {
		return end.TooLarge("it has succeeded, but with its result, " + why)
	}
	// A small result takes the place of the child.
	if quota, over := s.Quotas.NotesExceed(e.task.Owner, more); over && more > task.DependencyBytes {
		return end.TooLarge(fmt.Sprintf(
			"it has succeeded, but its result has %d bytes, and the tasks of principal %s may have %d in all: "+
				"%sreturn less, or raise queued_bytes or --principal-bytes",
			more, e.task.Owner, quota, adviseWaiting(more, quota)))
	}
	return end
}

// TakePages records whether the task may outgrow one message. That depends on the worker that saves, and on the
// balancers that may adopt the task.
func (v Saver) TakePages(takes bool) {
	if run := v.e.task.Run(); run.TakesPages != takes && !v.e.task.Paged {
		run.TakesPages = takes
		v.e.task.SetRun(run) // the next save writes it
	}
}

// setRun replaces the Run of an unfinished task, and updates its size and its owner's bytes.
func (s *State) setRun(e *entry, run task.Run) {
	outgrown := run.TakesPages && e.messageBytes()+run.Bytes-e.task.Run().Bytes > s.opt.MaxInputBytes
	s.setPagedRun(e, run, e.task.Paged || outgrown && e.task.HasSaves)
}

// setPagedRun is setRun with the new value of task.Task.Paged.
func (s *State) setPagedRun(e *entry, run task.Run, paged bool) {
	more := run.StoredBytes() - e.task.Run().StoredBytes()
	inputs := e.task.InputBytes()
	run.TakesPages = run.TakesPages || paged
	e.task.SetRun(run)
	e.task.Paged = paged
	s.Writes.touch(e)
	if more == 0 && e.task.InputBytes() == inputs {
		return
	}
	s.Quotas.Add(e.task.Owner, 0, more)
	e.size = int32(min(int(e.size)+e.task.InputBytes()-inputs, maxSize))
	if e.state != task.Queued {
		e.bytes += more
		return
	}
	e.fn.queue.grow(e, more)
	s.setTimer(e) // it may now be too large for all workers
}
