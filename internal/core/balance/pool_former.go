package balance

import (
	"container/list"
	"fmt"
	"slices"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/balance/measure"
)

// A function without workers and tasks is dropped. If callers still want it, that would hide the worst outage of all.
// So Pools remembers the names that workers have offered, and keeps such a function while it loses calls. A name that
// no worker has offered gets neither.

// maxFormerPools limits both the remembered names and the functions that are kept.
const maxFormerPools = 1000

// formerPools has the functions that have lost all their workers.
type formerPools struct {
	// names has those that were dropped; none of them is in State.functions.
	names map[string]*list.Element
	byAge list.List // their RosterEntry values, the oldest first
	bytes int       // of the entries

	kept        []*function // those that stay because they have lost calls
	nextRelease time.Time   // when releaseFormer must run next; zero if kept is empty
}

func entryAt(place *list.Element) RosterEntry {
	e, _ := place.Value.(RosterEntry)
	return e
}

func (e RosterEntry) bytes() int { return formerBytes + len(e.Function) + len(e.LeftWorker) }

func (fp *formerPools) add(e RosterEntry) {
	if fp.names == nil {
		fp.names = map[string]*list.Element{}
	}
	fp.names[e.Function] = fp.byAge.PushBack(e)
	fp.bytes += e.bytes()
	if len(fp.names) > maxFormerPools {
		fp.take(entryAt(fp.byAge.Front()).Function)
	}
}

// take removes a name, and reports whether it was there.
func (fp *formerPools) take(name string) (_ Presence, found bool) {
	place := fp.names[name]
	if place == nil {
		return Presence{}, false
	}
	e := entryAt(place)
	fp.byAge.Remove(place)
	delete(fp.names, name)
	fp.bytes -= e.bytes()
	return e.Presence, true
}

func (r *poolRecord) isKept() bool { return r.keptUntil != 0 }

// joined notes that a session begins to offer f. The calls that f has lost without a worker are then history.
func (p *Pools) joined(f *function) {
	f.pool.hadWorkers = true
	if !f.paused {
		f.pool.troubles.unserved = episode{}
	}
}

// dropped notes that the State has dropped f.
func (p *Pools) dropped(f *function) {
	p.httpBytes -= f.pool.httpBytes()
	if f.pool.hadWorkers {
		p.former.add(RosterEntry{f.name, f.pool.presence})
	}
}

// recall brings back a dropped function that has had workers, with the totals that its Measure has kept. It returns nil
// for any other name, or if there is no room. The caller must keep the function.
func (p *Pools) recall(name string) *function {
	place := p.former.names[name]
	if place == nil || len(p.former.kept) == maxFormerPools {
		return nil
	}
	f := p.core.function(entryAt(place).Function) // name may be a part of a large message
	if f.measure != &p.core.measures.Common {
		f.totals, f.measure.Totals = f.measure.Totals, measure.Totals{}
	}
	return f
}

// refusedForLackOfWorker notes such a refusal of a call. It is a trouble unless the caller may have made up the name.
func (p *Pools) refusedForLackOfWorker(now time.Time, f *function) {
	if f.pool.hadWorkers || f.queue.limits != nil {
		f.pool.troubles.unserved.last(now, longestEpisode) // so that rare calls leave no gap
	}
	p.keep(now, f)
}

// keep makes a function that has had workers outlast the episode of a call that it has just lost.
func (p *Pools) keep(now time.Time, f *function) {
	fp := &p.former
	if !f.pool.isKept() {
		if !f.pool.hadWorkers || len(fp.kept) == maxFormerPools {
			return
		}
		fp.kept = append(fp.kept, f)
	}
	until := now.Add(longestEpisode)
	f.pool.keptUntil = clock.Nanos(until)
	fp.nextRelease = clock.Sooner(fp.nextRelease, until)
}

// releaseFormer stops keeping the functions that have lost no call for long. It visits them at most once a minute.
func (p *Pools) releaseFormer(now time.Time) {
	fp := &p.former
	if fp.nextRelease.IsZero() || fp.nextRelease.After(now) {
		return
	}
	fp.kept = slices.DeleteFunc(fp.kept, func(f *function) bool {
		if f.pool.keptUntil > clock.Nanos(now) {
			return false
		}
		f.pool.keptUntil = 0
		p.core.dropIfUnused(f)
		return true
	})
	fp.nextRelease = time.Time{}
	if len(fp.kept) > 0 {
		fp.nextRelease = now.Add(time.Minute)
	}
}

func (p *Pools) checkFormer() error {
	fp, kept, httpBytes := &p.former, 0, 0
	for name, f := range p.core.functions {
		if fp.names[name] != nil {
			return fmt.Errorf("function %s is in use, and also among the dropped ones", name)
		}
		kept += btoi(f.pool.isKept())
		httpBytes += f.pool.httpBytes()
	}
	if kept != len(fp.kept) || (kept == 0) != fp.nextRelease.IsZero() {
		return fmt.Errorf("%d functions are kept, %d are listed, and the next release is at %v", kept, len(fp.kept), fp.nextRelease)
	}
	if httpBytes != p.httpBytes {
		return fmt.Errorf("the records of HTTP servers take %d bytes, and %d are counted", httpBytes, p.httpBytes)
	}
	return nil
}
