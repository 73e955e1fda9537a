package balance

import (
	"container/list"
	"fmt"

	"reparto/internal/core/task"
)

// A queued task with a task.Task.WorkerTag waits in a lane, and not in the priorityQueues of its key. It still counts
// in the backlog of its key, its owner and its function, and their limits and turns apply to it. But fairQueue.head
// never sees it, so it blocks no task that another worker could take.

// lane holds the tagged tasks of one key that wait for one worker. A lane is never empty.
type lane struct {
	key    *keyQueue
	id     laneID
	queues [priorities]queue // each in order of rank
	len    int
	// place is in ownerLanes.lanes. It is nil while the key is at a limit.
	place *list.Element
	// turnsUsed counts the lane's assignments since it came to the front. It is below the key's weight.
	turnsUsed int16
}

// laneID identifies a lane among those of its key. Relayed calls have their own, since not every session takes them.
type laneID struct {
	target  *target
	relayed bool
}

// keyLanes are the lanes of one key.
type keyLanes struct {
	byID   map[laneID]*lane // nil if there are none
	closed bool             // the key is at a limit, so none of its lanes has a place
}

// laneTurns orders the open lanes of one worker. Owners take turns, and so do the keys of each owner, by their weights.
type laneTurns struct {
	owners  list.List // of *ownerLanes; the next one is at the front
	byOwner map[*ownerQueue]*ownerLanes
}

// ownerLanes are the open lanes of one owner in a laneTurns. There is at least one.
type ownerLanes struct {
	lanes list.List     // of *lane; the next one is at the front
	place *list.Element // in laneTurns.owners
}

func (e *entry) isTagged() bool { return e.task.Request.Has(task.Tagged) }

// lanes returns the lanes of the key, in a map that the caller must not modify.
func (k *keyQueue) lanes() map[laneID]*lane {
	if k.rare == nil {
		return nil
	}
	return k.rare.lanes.byID
}

// lane returns the lane of a tagged task that is queued.
func (e *entry) lane() *lane {
	return e.key.lanes()[laneID{e.fn.queue.targets[e.task.WorkerTag()], e.task.Relayed}]
}

// addTagged puts e into the lane of its key for a worker, in order of rank.
func (s *fairQueue) addTagged(e *entry, to *target) {
	k := s.findOrAddKey(e)
	if k.occupied == 0 && len(k.lanes()) == 0 {
		s.activate(k)
	}
	id := laneID{to, e.task.Relayed}
	l := k.lanes()[id]
	if l == nil {
		l = s.addLane(k, id)
	}
	q := &l.queues[e.task.Priority-task.Urgent]
	var successor *entry
	if q.tail != nil && e.before(q.tail) { // e has been assigned before, so its place is near the head
		for successor = q.head; successor.before(e); {
			successor = successor.next
		}
	}
	q.insertBefore(e, successor)
	l.len++
	e.key = k
	s.countTagged(e, 1)
}

// removeTagged undoes addTagged.
func (s *fairQueue) removeTagged(e *entry) {
	l, k := e.lane(), e.key
	l.queues[e.task.Priority-task.Urgent].remove(e)
	l.len--
	s.countTagged(e, -1)
	e.key = nil
	if l.len == 0 {
		s.dropLane(l)
	}
	if k.len == 0 {
		s.deactivate(k)
	}
}

func (s *fairQueue) countTagged(e *entry, sign int) {
	s.add(e, sign)
	e.key.owner.add(e, sign)
	e.key.add(e, sign)
}

func (s *fairQueue) addLane(k *keyQueue, id laneID) *lane {
	l, own, to := &lane{key: k, id: id}, &k.ensureRare().lanes, id.target
	if own.byID == nil {
		*own = keyLanes{byID: map[laneID]*lane{}, closed: s.keyClosed(k)}
	}
	own.byID[id] = l
	if s.targets == nil {
		s.targets = map[string]*target{}
	}
	s.targets[to.tag] = to
	to.addLane(l)
	if !own.closed {
		s.openLane(l)
	}
	return l
}

func (s *fairQueue) dropLane(l *lane) {
	own, to := &l.key.rare.lanes, l.id.target
	if !own.closed {
		l.turns().remove(l)
	}
	delete(own.byID, l.id)
	if len(own.byID) == 0 {
		own.byID = nil
	}
	to.dropLane(l)
	if len(to.lanes) == 0 {
		delete(s.targets, to.tag)
	}
	if len(s.targets) == 0 {
		s.targets = nil
	}
}

// openLane gives a lane its turns. As in refresh, an idle owner or key has accrued no credit.
func (s *fairQueue) openLane(l *lane) {
	k, h := l.key, l.key.owner
	if !h.ready() {
		h.tag = max(h.tag, s.virtualTime)
	}
	if k.classes == 0 {
		k.tag = max(k.tag, h.turns.virtualTime)
	}
	l.turns().add(l)
}

// refreshLanes takes the turns of a key's lanes away while the key is at a limit, and gives them back afterwards.
func (s *fairQueue) refreshLanes(k *keyQueue, closed bool) {
	own := &k.rare.lanes
	if own.closed == closed {
		return
	}
	own.closed = closed
	for _, l := range own.byID { // in any order: no two of them share a laneTurns
		if closed {
			l.turns().remove(l)
		} else {
			s.openLane(l)
		}
	}
}

func (l *lane) turns() *laneTurns {
	if l.id.relayed {
		return &l.id.target.relayed
	}
	return &l.id.target.ordinary
}

// next returns the lane's next task, by the same rules as keyQueue.next.
func (l *lane) next() (next *entry) {
	for i := range l.queues {
		next = firstOf(next, l.queues[i].head)
	}
	return next
}

func (t *laneTurns) add(l *lane) {
	o := t.byOwner[l.key.owner]
	if o == nil {
		if t.byOwner == nil {
			t.byOwner = map[*ownerQueue]*ownerLanes{}
		}
		o = &ownerLanes{}
		o.place = t.owners.PushBack(o)
		t.byOwner[l.key.owner] = o
	}
	l.place, l.turnsUsed = o.lanes.PushBack(l), 0
}

func (t *laneTurns) remove(l *lane) {
	o := t.byOwner[l.key.owner]
	o.lanes.Remove(l.place)
	l.place = nil
	if o.lanes.Len() == 0 {
		t.owners.Remove(o.place)
		delete(t.byOwner, l.key.owner)
	}
	if t.owners.Len() == 0 {
		t.byOwner = nil
	}
}

// next returns the next task of the lane that has the turn, or nil.
func (t *laneTurns) next() *entry {
	if t.owners.Len() == 0 {
		return nil
	}
	o := t.owners.Front().Value.(*ownerLanes)
	return o.lanes.Front().Value.(*lane).next()
}

// passTurn records that a task of the lane is about to be assigned. The lane must be open.
func (l *lane) passTurn() {
	t := l.turns()
	o := t.byOwner[l.key.owner]
	t.owners.MoveToBack(o.place)
	l.turnsUsed++
	if l.turnsUsed >= l.key.weight {
		l.turnsUsed = 0
		o.lanes.MoveToBack(l.place)
	}
}

// firstOf returns which of two queued tasks of one function goes first. Either may be nil. Like fairQueue.head, it asks
// the turns of the owners, then those of the keys, and then the priorities.
func firstOf(a, b *entry) *entry {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	case b.before(a):
		a, b = b, a
	}
	var overtakes bool
	switch {
	case a.key.owner != b.key.owner:
		overtakes = b.key.owner.tag < a.key.owner.tag
	case a.key != b.key:
		overtakes = b.key.tag < a.key.tag
	default:
		overtakes = b.task.Priority == task.Urgent && a.key.urgent.overtakes(a.task.Priority, a.class())
	}
	if overtakes {
		return b
	}
	return a
}

// tasks yields the tasks of the lane. The caller must not remove any meanwhile.
func (l *lane) tasks(yield func(*entry) bool) {
	for i := range l.queues {
		for e := l.queues[i].head; e != nil; e = e.next {
			if !yield(e) {
				return
			}
		}
	}
}

// check verifies that the lane holds only its own tasks, in order, and has a place unless its key is at a limit.
func (l *lane) check(f *function) error {
	to, sum := l.id.target, 0
	for i := range l.queues {
		belongs := func(e *entry) bool {
			isWaiting := e.state == task.Queued && e.fn == f && e.key == l.key && !e.big
			isOwn := e.task.WorkerTag() == to.tag && e.task.Relayed == l.id.relayed && e.task.Priority == task.Urgent+i
			return isWaiting && isOwn && e.fitsBetween(e.prev, e.next)
		}
		if err := l.queues[i].check(belongs); err != nil {
			return err
		}
		sum += l.queues[i].len
	}
	_, isListed := to.lanes[l]
	switch {
	case sum == 0 || sum != l.len:
		return fmt.Errorf("a lane counts %d tasks, and holds %d", l.len, sum)
	case !isListed || f.queue.targets[to.tag] != to:
		return fmt.Errorf("tag %s does not lead to its lane", to.tag)
	case (l.place == nil) != f.queue.keyClosed(l.key):
		return fmt.Errorf("the lane for tag %s has a turn: %v, against the limit of its key", to.tag, l.place != nil)
	}
	return nil
}
