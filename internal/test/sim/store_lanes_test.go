package sim

import (
	"context"
	"sync"
	"time"

	"reparto/internal/core/lanes"
	"reparto/internal/core/task"
)

// betweenLanes is in no plan: faults that are aimed behind a write may strike here instead.
const betweenLanes point = "between the lanes of a write"

// laneWriter stores some lanes of a write before the others, as PostgreSQL may. So reads, crashes, failures and
// standbys meet a part of it. Unlike PostgreSQL, it divides even the smallest writes.
type laneWriter struct {
	b    *balancer
	dice dice // only one write runs at a time
}

// write stores the early lanes at once, and gives the others to s.writeWhole.
func (w *laneWriter) write(ctx context.Context, s *sharedStore, changes []task.Change) ([]task.Verdict, error) {
	laneOf, n := lanes.Divide(changes, 4, 1)
	if n == 1 || !s.life.frozen.Pass(ctx.Done()) || s.closed.Load() || s.faults.cut.Load() > 0 {
		return s.writeWhole(ctx, changes)
	}
	lateLanes := 1 + w.dice.IntN(1<<n-2) // a bit for each; neither none nor all
	var early, late writePart
	for i, lane := range laneOf {
		part := &early
		if lateLanes&(1<<lane) != 0 {
			part = &late
		}
		part.changes, part.places = append(part.changes, changes[i]), append(part.places, i)
	}
	verdicts := make([]task.Verdict, len(changes))
	world := w.b.w
	world.history.storesEarly(early.changes)
	if err := early.write(ctx, s.Store.Write, verdicts); err != nil {
		return nil, err
	}
	world.aims.pass(betweenLanes, w.b, nil)
	if w.dice.chance(50) && !s.life.isDead() {
		world.aims.pass(kindOfWrite(changes).after, w.b, nil)
	}
	if err := late.write(ctx, s.writeWhole, verdicts); err != nil {
		world.history.count("a write fails after some of its lanes")
		return nil, err
	}
	if !early.refused && !late.refused {
		return nil, nil
	}
	return verdicts, nil
}

// storesEarly records that these changes reach the store now.
func (h *history) storesEarly(changes []task.Change) {
	h.locked(func() {
		for i := range changes {
			if r := changes[i].Record; r != nil {
				h.earlyLanes[r.ID] = append(h.earlyLanes[r.ID], h.now())
			}
		}
	})
}

// A writePart is some changes of a write, with their places in it.
type writePart struct {
	changes []task.Change
	places  []int
	refused bool // some were not stored
}

func (p *writePart) write(ctx context.Context, write writeFunc, all []task.Verdict) error {
	verdicts, err := write(ctx, p.changes)
	for i, v := range verdicts {
		all[p.places[i]], p.refused = v, true
	}
	return err
}

// amidWrite calls f between the lanes of a write, or after a second if none is divided.
func (w *world) amidWrite(f func()) {
	called, done := context.WithCancel(w.ctx)
	defer done()
	once := sync.OnceFunc(f)
	w.aims.await(betweenLanes, func(*balancer, *process) {
		once()
		done()
	})
	if !sleep(called, time.Second) {
		w.history.count("a standby has some lanes of a write")
	}
	once()
}
