package balance

import (
	"time"

	"reparto/internal/core/task"
)

// A request that stays open, such as a WebSocket or the event stream of an MCP client, occupies its slot until its
// caller leaves. If such requests fill a worker, waiting does not help the others. A server that is only slow must not
// look like that, so the kind of a request counts, and not only its age.

const (
	// heldAfter is the age from which a request that stays open, or a tagged request beside one, holds its slot. The
	// tagged request may be a call whose handler awaits the client's answer, which in turn waits for a slot.
	heldAfter = 15 * time.Second
	// anyHeldAfter is that age for all other requests.
	anyHeldAfter = 10 * time.Minute
)

// HeldSlots says that requests wait for an HTTP server whose slots are all held by requests that stay open.
type HeldSlots struct {
	// WorkerID and Slots describe one such worker.
	WorkerID string
	Slots    int
	// For is how long ago the latest of its requests began.
	For time.Duration
}

// heldSlots returns a worker whose slots are held while tagged tasks wait for that worker. For untagged tasks, the
// slots of all workers must be held. Otherwise heldSlots returns nil.
func (f *function) heldSlots(now time.Time) (some *HeldSlots) {
	if f.queue.len == 0 || f.paused {
		return nil
	}
	areAllHeld := true
	for _, ses := range f.ring.Members {
		if !ses.takesTasks() {
			continue
		}
		heldFor := ses.heldByOpenRequests(now)
		if heldFor == 0 {
			areAllHeld = false
			continue
		}
		some = &HeldSlots{WorkerID: ses.WorkerID, Slots: ses.Slots, For: heldFor}
		if f.queue.targets[ses.Tag] != nil {
			return some
		}
	}
	if !areAllHeld || f.queue.first == nil {
		return nil
	}
	return some
}

// heldByOpenRequests returns for how long all slots of a forwarding worker have been held, or 0 if they are not.
func (ses *Session) heldByOpenRequests(now time.Time) time.Duration {
	if !ses.Forwards || ses.remote() || len(ses.assignments) < ses.Slots {
		return 0
	}
	var latest time.Time
	someStayOpen, someMayEnd := false, false
	for _, a := range ses.assignments {
		if a.entry == nil { // it has been cancelled
			return 0
		}
		traits, began := a.entry.task.Request, a.started()
		someStayOpen = someStayOpen || traits.Has(task.StaysOpen)
		someMayEnd = someMayEnd || traits == 0 && now.Sub(began) < anyHeldAfter
		if began.After(latest) {
			latest = began
		}
	}
	least := anyHeldAfter
	if someStayOpen {
		least = heldAfter
	}
	if someMayEnd || now.Sub(latest) < least {
		return 0
	}
	return now.Sub(latest)
}
