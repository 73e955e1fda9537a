package dispatch

import (
	"context"
	"slices"
	"sync"

	"reparto/internal/core/task"
	"reparto/internal/engine/output"
	"reparto/internal/wire/loop"
	"reparto/internal/wire/portion"
)

// committer holds what is on its way to the store, and writes it. Dispatcher.runCommitter drives
// it. Dispatcher.mu guards the fields from next on.
type committer struct {
	writer   storeWriter
	ctx      context.Context
	cancel   context.CancelFunc // ends ctx, and so the running write
	dirty    chan struct{}      // wakes the goroutine when a group is open
	stop     chan struct{}
	running  sync.WaitGroup
	unsure   unsureCallbacks
	page     payloadPage
	outputs  *output.Streams // has its own lock
	handOver *portion.Size   // the tasks of one homeMove; has its own lock

	next           *group                  // the group for the next write; nil if there is none
	writing        *group                  // the group that is being written
	extra          []task.Change           // changes to write in addition to those of the state
	settingChanges int                     // how often settings were changed here, or applied from the store
	stopped        bool                    // no more writes
	unrecorded     map[string]*task.Record // failed tasks, if the store can't record their failure
	retrying       map[string][]*retryCall // calls of RetryTask in progress, by task ID
	replaced       replacedOutcomes
	homeMove       *homeMove       // to carry out after the next write; nil: none
	droppedTokens  map[uint64]bool // tokens of dropped assignments; set only during changeRefused
}

func newCommitter(o *Options) committer {
	ctx, cancel := context.WithCancel(context.Background()) // writes last as long as the Dispatcher
	return committer{
		writer: newStoreWriter(o), ctx: ctx, cancel: cancel, dirty: make(chan struct{}, 1), stop: make(chan struct{}),
		handOver: portion.NewSize(portion.LeastRows, maxHandedOver, o.StoreLimit),
	}
}

// join returns the group of the next write, and wakes the goroutine if the group is new.
func (c *committer) join() *group {
	if c.next == nil {
		c.next = &group{done: make(chan struct{})}
		if c.stopped {
			c.next.err = ErrClosed
			close(c.next.done)
		}
		loop.Wake(c.dirty)
	}
	return c.next
}

// add adds a change to the next write. It does not wake the goroutine: join does.
func (c *committer) add(change task.Change) { c.extra = append(c.extra, change) }

// addSetting adds the change of a setting to the next write, and returns its group.
func (c *committer) addSetting(change task.Change) *group {
	c.add(change)
	c.settingChanges++
	return c.join()
}

// hasSetting reports whether the change of a setting is still to be written.
func (c *committer) hasSetting() bool {
	return slices.ContainsFunc(c.extra, func(change task.Change) bool { return change.Setting != nil })
}

// deletes reports whether DeleteTask is about to delete a task.
func (c *committer) deletes(id string) bool {
	return slices.ContainsFunc(c.extra, func(change task.Change) bool { return change.Forget == id && change.Was.Terminal() })
}

// halt fails the groups that were not written, and all later ones.
func (c *committer) halt() {
	if c.stopped {
		return
	}
	c.stopped = true
	for _, g := range [...]*group{c.writing, c.next} {
		if g != nil {
			g.err = ErrClosed
			close(g.done)
		}
	}
}
