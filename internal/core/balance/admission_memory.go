package balance

import (
	"reparto/internal/core/balance/ledger"
	"reparto/internal/core/task"
)

// admitMemory returns an error if there is no memory for another task. f may be nil.
//
// Tasks that can become cold, and those of a function, an owner or a key that holds little, may exceed
// the limit by an eighth. Attempts grow without asking, so they don't count against that headroom.
func (ad *admission) admitMemory(t *task.Task, f *function) error {
	most := ad.core.opt.MaxMemory
	if most == 0 {
		return nil
	}
	m, need, awaited := ad.core.Memory(), 0, t.Open()*task.DependencyBytes
	if t.Durable == nil {
		need = t.Bytes()
	} else { // its payload leaves memory with the write
		need = costOf(t, f).total() + awaited
	}
	runs := &ad.core.tasks.runs
	if t.Parent() != nil && runs.children.haveRoom(t, kindOfChild(t, f, runs.mayCool), most) {
		return nil
	}
	// The rest of the memory is for the tasks themselves, which must get there to end a wait.
	if allAwaited := awaited + ad.core.outside.Awaited*task.DependencyBytes; awaited > 0 && allAwaited > most/4 {
		fitsHeadroom := allAwaited <= most/4+most/16 && ad.usesLittle(t, f, need)
		if !fitsHeadroom {
			return ad.queueFull(limitAwaited, "", most/4/task.DependencyBytes)
		}
	}
	used := m.total() + ad.core.outside.Bytes + need
	if used <= most {
		return nil
	}
	over := used - m.Attempts - ad.core.outside.Reserved - most
	cools := t.Durable != nil && ad.core.Pager.enabled && f != nil && !willBePinned(t, f)
	if cools && over <= most/16 || over <= most/8 && ad.usesLittle(t, f, need) {
		return nil
	}
	return ad.queueFull(limitMemory, "", most)
}

// usesLittle reports whether the function, the owner or the key of a task is below its share of the
// headroom. The last task may exceed the share, so that one of any size gets in.
func (ad *admission) usesLittle(t *task.Task, f *function, need int) bool {
	share := ad.core.opt.MaxMemory / 32
	if f == nil || f.charged+f.queue.submittedBytes+f.queue.named*keyBytes < share {
		return true
	}
	if t.Owner != "" && ad.core.Quotas.UsageOf(t.Owner).Bytes < share {
		return true
	}
	return t.Durable != nil && ad.keyHasFew(t, f, share/need)
}

// hasRoomForSignal reports whether the inbox of e may grow. A signal that lets its run go on counts like a step.
// Those that pile up leave the headroom to the handlers that must take them.
func (ad *admission) hasRoomForSignal(e *entry) bool {
	return e.task.Run().Inbox.Unread == 0 || ad.core.opt.MaxMemory == 0 || ad.beyondLimit(ledger.SignalBytes) <= 0
}

// beyondLimit returns by how much so many more bytes would exceed the memory, once all is freed that can be.
func (ad *admission) beyondLimit(bytes int) int {
	m := ad.core.Memory()
	return m.total() - m.Attempts + ad.core.outside.Bytes - ad.core.outside.Reserved + bytes - ad.core.opt.MaxMemory
}
