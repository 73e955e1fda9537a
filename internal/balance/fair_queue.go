package balance

// fairQueue holds the waiting tasks of one function, by owner. Owners take turns, so
// that one with a hundred thousand tasks and one with ten get the same number of
// workers. Priorities only order the tasks of one owner.
//
// The algorithm is start-time fair queueing (Goyal, Vin and Cheng, 1996): each owner
// has a tag, the lowest tag goes first, and each task adds its cost to the owner's tag.
// If all tasks are small, owners simply alternate, as in Nagle's "On Packet Switches
// with Infinite Storage" (RFC 970); a large payload costs several turns.
type fairQueue struct {
	byOwner map[string]*ownerQueue
	recent  *ownerQueue // of the latest task: the next one often has the same owner
	// Owners with waiting tasks, in order of their tags.
	first, last *ownerQueue
	virtualTime int64 // the tag of the owner that had the last turn
	dropAt      int   // how many owners make it worthwhile to call dropIdle
	backlog
}

// ownerQueue holds the waiting tasks of one owner. It may be empty and only keep the
// owner's tag; see dropIdle.
type ownerQueue struct {
	owner string
	priorityQueues
	tag        int64
	prev, next *ownerQueue // among the owners with waiting tasks
}

// find returns the queue of an owner, or nil if there is none.
func (s *fairQueue) find(owner string) *ownerQueue {
	if s.recent != nil && s.recent.owner == owner {
		return s.recent
	}
	return s.byOwner[owner]
}

func (s *fairQueue) findOrAdd(owner string) *ownerQueue {
	h := s.find(owner)
	if h == nil {
		if s.byOwner == nil {
			s.byOwner = map[string]*ownerQueue{}
		}
		if len(s.byOwner) >= max(s.dropAt, minOwnersToDrop) {
			s.dropIdle()
		}
		h = &ownerQueue{owner: owner}
		s.byOwner[owner] = h
	}
	s.recent = h
	return h
}

// minOwnersToDrop is how many owners may have a queue before dropIdle is called.
const minOwnersToDrop = 64

// dropIdle removes the queues of owners without waiting tasks, except those that have
// used more than one turn in advance. It looks at all of them, so it is not called
// again until their number has doubled.
func (s *fairQueue) dropIdle() {
	for owner, h := range s.byOwner {
		if h.len == 0 && (s.first == nil || h.tag <= s.virtualTime+1) {
			delete(s.byOwner, owner)
		}
	}
	s.recent = nil
	s.dropAt = 2 * len(s.byOwner)
}

// pushBack puts e behind all tasks of the same owner and priority.
func (s *fairQueue) pushBack(e *entry) {
	h := s.findOrAdd(e.task.Owner)
	h.pushBack(e)
	s.added(h, e)
}

// giveBack is insert for a task whose assignment was never sent. An owner without other
// waiting tasks gets the next turn, because it has already used one for this task.
func (s *fairQueue) giveBack(e *entry) {
	s.insert(e, nil)
	h := e.ownerQueue
	if h.len == 1 && s.first != h {
		s.unlink(h)
		h.tag = min(h.tag, s.first.tag)
		h.next, s.first.prev = s.first, h
		s.first = h
	}
}

// insert puts e among the tasks of its owner, in order of rank; see
// priorityQueues.insert.
func (s *fairQueue) insert(e, near *entry) {
	h := s.findOrAdd(e.task.Owner)
	h.insert(e, near)
	s.added(h, e)
}

func (s *fairQueue) added(h *ownerQueue, e *entry) {
	e.ownerQueue = h
	s.add(e, 1)
	if h.len == 1 {
		h.tag = max(h.tag, s.virtualTime) // an idle owner accrues no credit
		s.link(h)
	}
}

func (s *fairQueue) remove(e *entry) {
	h := e.ownerQueue
	e.ownerQueue = nil
	h.remove(e)
	s.add(e, -1)
	if h.len == 0 {
		s.unlink(h)
	}
}

// link inserts h behind all owners with an equal or smaller tag.
func (s *fairQueue) link(h *ownerQueue) {
	before := s.last
	for before != nil && before.tag > h.tag {
		before = before.prev
	}
	h.prev, h.next = before, s.first
	if before != nil {
		h.next = before.next
		before.next = h
	} else {
		s.first = h
	}
	if h.next != nil {
		h.next.prev = h
	} else {
		s.last = h
	}
}

func (s *fairQueue) unlink(h *ownerQueue) {
	if h.prev != nil {
		h.prev.next = h.next
	} else {
		s.first = h.next
	}
	if h.next != nil {
		h.next.prev = h.prev
	} else {
		s.last = h.prev
	}
	h.prev, h.next = nil, nil
}

// head returns the next task, or nil; see priorityQueues.head.
func (s *fairQueue) head(of queueSet, limit int) *entry {
	for h := s.first; h != nil; h = h.next {
		if e := h.head(of, limit); e != nil {
			return e
		}
	}
	return nil
}

// turnBytes is the payload size from which a task costs more than one turn.
const turnBytes = 64 << 10

// chargeQueued charges the owner of e, a waiting task that is now assigned.
func (s *fairQueue) chargeQueued(e *entry) { s.charge(e.ownerQueue, e) }

// chargeUnqueued is chargeQueued for a new task that is assigned at once, without
// waiting.
func (s *fairQueue) chargeUnqueued(e *entry) {
	h := s.findOrAdd(e.task.Owner)
	if h.len == 0 {
		h.tag = max(h.tag, s.virtualTime)
	}
	s.charge(h, e)
}

func (s *fairQueue) charge(h *ownerQueue, e *entry) {
	s.virtualTime = max(h.tag, s.virtualTime)
	h.tag = s.virtualTime
	// Owners before it had no task that could be assigned: they accrue no credit.
	for p := s.first; p != nil && p.tag < s.virtualTime; p = p.next {
		p.tag = s.virtualTime
	}
	h.tag += 1 + int64(e.bytes/turnBytes)
	if h.len > 0 && h != s.last {
		s.unlink(h)
		s.link(h)
	}
}

// oldest returns the waiting task with the lowest rank, or nil.
func (s *fairQueue) oldest() *entry {
	var best *entry
	for h := s.first; h != nil; h = h.next {
		if e := h.head(allQueues, 0); best == nil || e.before(best) {
			best = e
		}
	}
	return best
}

// countOwners returns the number of owners with waiting tasks.
func (s *fairQueue) countOwners() (n int) {
	for h := s.first; h != nil; h = h.next {
		n++
	}
	return n
}

// sort sorts the queues of each owner.
func (s *fairQueue) sort(compare func(a, b *entry) int) {
	for h := s.first; h != nil; h = h.next {
		for _, q := range h.each {
			q.sort(compare)
		}
	}
}

// maxShareRatio is the largest ratio of one owner's tasks to the free part of a limit.
// One owner alone can fill nine tenths of a queue, and two together 18/19, so there is
// always room for an owner with few waiting tasks. (Choudhury and Hahne, "Dynamic Queue
// Length Thresholds for Shared-Memory Packet Switches", 1998.)
const maxShareRatio = 9

// exceedsFairShare reports whether an owner must leave the rest of a limit to others.
// The owner has used held of the limit, and all owners together used. Without
// authentication tasks have no owner, and the rule does not apply.
func exceedsFairShare(owner string, held, used, limit int) bool {
	return owner != "" && held >= maxShareRatio*(limit-used)
}
