package balance

import (
	"slices"
	"sort"
)

// landmarks index the queues of a key, so that a search for a place need not begin at an end. For each queueIndex,
// they are some of the entries, in the order of that queue; each has entry.landmark. Only a long search adds any,
// so a queue that is filled in order has none.
type landmarks map[int][]*entry

// landmarkGap is how many entries a search passes before it leaves a landmark.
const landmarkGap = 32

func (l *priorityQueues) landmarks() landmarks {
	if l.rare == nil {
		return nil
	}
	return l.rare.landmarks
}

// successor returns the entry of q before which e belongs; nil: at the end.
func (l *priorityQueues) successor(q *queue, e *entry) *entry {
	if q.tail == nil || q.tail.before(e) {
		return nil
	}
	return l.search(q, func(other *entry) bool { return other.before(e) })
}

// search returns the first entry of q for which isEarlier is false, which it must be for the tail. If it is true again
// for entries behind that one, search may return a later one for which it is false.
func (l *priorityQueues) search(q *queue, isEarlier func(*entry) bool) *entry {
	index := q.head.queueIndex()
	known := l.landmarks()[index]
	i, at := sort.Search(len(known), func(i int) bool { return !isEarlier(known[i]) }), q.head
	if i > 0 {
		at = known[i-1].next
	}
	var added []*entry
	for passed := 1; isEarlier(at); passed++ {
		if passed%landmarkGap == 0 {
			at.landmark = true
			added = append(added, at)
		}
		at = at.next
	}
	if len(added) > 0 {
		if l.landmarks() == nil {
			l.ensureRare().landmarks = landmarks{}
		}
		l.rare.landmarks[index] = slices.Insert(known, i, added...)
	}
	return at
}

func countBefore(sorted []*entry, e *entry) int {
	return sort.Search(len(sorted), func(i int) bool { return !sorted[i].before(e) })
}

// remove is for a landmark that leaves its queue.
func (l landmarks) remove(e *entry) {
	index := e.queueIndex()
	known := l[index]
	i := countBefore(known, e)
	if i == len(known) || known[i] != e { // its rank has changed, or the queue is not sorted yet
		i = slices.Index(known, e)
	}
	e.landmark, known[i] = false, nil
	switch {
	case len(known) == 1:
		delete(l, index)
	case i == 0:
		l[index] = known[1:]
	default:
		l[index] = slices.Delete(known, i, i+1)
	}
}

// clear is for queues whose order changes.
func (l landmarks) clear() {
	for _, known := range l {
		for _, e := range known {
			e.landmark = false
		}
	}
	clear(l)
}

// match reports whether the landmarks with an index are those of q.
func (l landmarks) match(index int, q *queue) bool {
	var marked []*entry
	for e := q.head; e != nil; e = e.next {
		if e.landmark {
			marked = append(marked, e)
		}
	}
	return slices.Equal(marked, l[index])
}
