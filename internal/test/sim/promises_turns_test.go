package sim

import (
	"fmt"
	"slices"
	"time"

	"reparto/internal/core/task"
)

var (
	keysTakeTurns      = newCheck(turnsAreTaken, "a key gets its turns beside the backlog of another")
	ownersTakeTurns    = newCheck(turnsAreTaken, "an owner gets its turns beside the backlog of another")
	overflowKeepsOrder = newCheck(turnsAreTaken, "a key in the overflow is not passed over for later arrivals")
)

// spareTurns is how many turns more than its share a key or an owner may get. Each may have been
// ahead by one, and a submitted task counts only when it arrives.
const spareTurns = 3

// A turn is an assignment of a task of the plain function.
type turn struct {
	at   moment
	line line
	// outOfTurn says that the task uses a turn of its key and owner, but need not have waited for that turn. The
	// tasks of several balancers take turns only approximately, and a submitted task also has --submit-share.
	outOfTurn bool
	queued    *version // the one before the assignment; nil if that is not known
}

// checkTurns: while a task is queued, no other key or owner of its balancer gets more turns than its own.
func (f *findings) checkTurns() {
	turns := f.turnsByBalancer()
	var oneWrite time.Duration
	if f.plan.has(smallWrites) { // the parts of a divided write are a few nanoseconds apart, and grouped by key
		oneWrite = time.Microsecond
	}
	for _, t := range f.history.storedInOrder {
		for i, v := range t.versions {
			if t.line.function != plain || v.state != task.Queued || !v.sure || len(v.attempts) > 0 {
				continue
			}
			wait := span{v.to, min(t.lasts(i), v.by.ended)}
			byKey, byOwner := map[string]int{}, map[string]int{}
			for _, o := range turns[v.by] {
				if o.at <= wait.from+oneWrite || o.at >= wait.to-oneWrite { // the assignments of one write have no order
					continue
				}
				if !o.outOfTurn || o.line.owner == t.line.owner {
					byOwner[o.line.owner]++
				}
				if o.line.owner == t.line.owner && (!o.outOfTurn || o.line.key == t.line.key) {
					byKey[o.line.key]++
				}
			}
			if v.overflow {
				f.checkArrivalOrder(t, v, wait, turns[v.by])
				f.countReadsOnce(byOwner, t.line.owner, wait, turns[v.by])
			} else {
				f.checkShare(keysTakeTurns, t, wait, byKey, t.line.key)
			}
			f.checkShare(ownersTakeTurns, t, wait, byOwner, t.line.owner)
		}
	}
}

func (f *findings) turnsByBalancer() map[*life][]turn {
	turns := map[*life][]turn{}
	for _, t := range f.history.storedInOrder {
		var token uint64
		var before *version
		for _, v := range t.versions {
			if last := v.lastAttempt(); t.line.function == plain && v.state == task.Running && last.Token != token {
				turns[v.by], token = append(turns[v.by], turn{at: v.from, line: t.line, queued: before}), last.Token
			}
			if !task.IsChildID(t.id) { // a child takes the place of its parent
				before = v
			}
		}
	}
	for _, s := range f.history.stories {
		for _, a := range s.attempts {
			if v := f.history.assignmentOf(a); s.task.Function == plain && (v == nil || v.by != a.delivery.from) {
				turns[a.delivery.from] = append(turns[a.delivery.from], turn{a.delivery.at, s.line(), true, nil})
			}
		}
	}
	if f.plan.Link {
		f.addLentTurns(turns)
	}
	return turns
}

// addLentTurns adds the submitted tasks that a balancer may have sent over the link. The history does not
// say which balancer has taken such a task from its caller.
func (f *findings) addLentTurns(turns map[*life][]turn) {
	for _, s := range f.history.stories {
		if !s.submitted || s.task.Function != plain {
			continue
		}
		for _, a := range s.attempts {
			for l := range turns {
				if l != a.delivery.from {
					turns[l] = append(turns[l], turn{a.delivery.at, s.line(), true, nil})
				}
			}
		}
	}
}

// countReadsOnce recounts the turns of other owners beside a task in the overflow. They don't wait for its reads,
// so all their turns within the time of one count as one.
func (f *findings) countReadsOnce(byOwner map[string]int, own string, wait span, turns []turn) {
	readTime := 4*f.plan.StoreLatency + time.Millisecond
	for owner := range byOwner {
		if owner == own {
			continue
		}
		var reads []moment
		for _, o := range turns {
			if o.line.owner == owner && !o.outOfTurn && wait.has(o.at) {
				reads = append(reads, o.at/readTime)
			}
		}
		slices.Sort(reads)
		byOwner[owner] = min(byOwner[owner], len(slices.Compact(reads)))
	}
}

// checkArrivalOrder is checkShare for the key of a task in the overflow. Of other keys, only those turns count
// whose tasks have entered the same overflow later. It is a case only if several have.
func (f *findings) checkArrivalOrder(t *storedTask, v *version, wait span, turns []turn) {
	for _, lost := range f.history.setbacks { // the task may be gone from then on
		if lost.to > v.from {
			wait.to = min(wait.to, lost.to)
		}
	}
	byKey, laterTasks := map[string]int{}, 0
	for _, o := range turns {
		if o.line.owner != t.line.owner {
			continue
		}
		cameLater := o.queued != nil && o.queued.follows(v) && o.queued.from < wait.to
		if cameLater {
			laterTasks++
		}
		if wait.has(o.at) && (cameLater || o.line.key == t.line.key) {
			byKey[o.line.key]++
		}
	}
	if laterTasks <= spareTurns || !f.judges(overflowKeepsOrder, slices.ContainsFunc(f.history.reopenings, wait.has)) {
		return
	}
	for key, n := range byKey {
		if n > byKey[t.line.key]+spareTurns {
			f.reportWait(turnsAreTaken, t, wait, fmt.Sprintf("%d later tasks of %q leave the overflow", n, key))
		}
	}
}

// follows reports whether a version is that of a new task, which has entered the overflow of another one after it.
func (v *version) follows(o *version) bool {
	sameOverflow := v.overflow && v.priority == o.priority
	return sameOverflow && v.new && v.seq > o.seq && v.from >= o.from
}

// checkShare compares the turns that others have had during the wait of a task with those of its own key
// or owner. It is a case only if another one has had several.
func (f *findings) checkShare(c *check, t *storedTask, wait span, turns map[string]int, own string) {
	most, other := 0, ""
	for name, n := range turns {
		if name != own && n > most {
			most, other = n, name
		}
	}
	if most < 2 {
		return
	}
	short := len(spans{wait}.within(f.history.shortagesOf(plain))) > 0
	excused := short || !f.undisturbed(wait, (*fault).hitsStore)
	if f.judges(c, excused) && most > turns[own]+spareTurns {
		o := f.longWait(turnsAreTaken, t, wait, fmt.Sprintf("%q gets %d turns and %q gets %d", other, most, own, turns[own]))
		if c == keysTakeTurns {
			o.share = &keyShare{other, most, turns[own]}
		}
		f.add(o)
	}
}

// A keyShare compares the turns of another key with those of the key whose task waits.
type keyShare struct {
	otherKey    string
	theirs, own int
}
