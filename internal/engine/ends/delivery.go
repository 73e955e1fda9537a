package ends

import (
	"context"
	"maps"
	"slices"

	"reparto/internal/core/task"
	"reparto/internal/wire/portion"
)

// fewChildren is the size of the first page of children. A store may allocate a whole page.
const fewChildren = 8

// delivery handles the marks of one round or sweep.
type delivery struct {
	Options
	size *portion.Size // that of the Relay

	// pending has the tasks to alert, each with the marks that need that.
	pending map[string][]string
	// marks are those that were added since the last call of finish, and kept those of them that must stay.
	marks []string
	kept  map[string]bool
	// away has the node journals whose holders have not answered. They are not asked again.
	away []uint32
	err  error // the last one
}

func newDelivery(o Options, size *portion.Size) *delivery {
	return &delivery{Options: o, size: size, pending: map[string][]string{}, kept: map[string]bool{}}
}

// round gives each queue a turn. It returns the ranges in which marks remain that have had theirs.
func (d *delivery) round(ctx context.Context, q *queues) (left []markRange) {
	turns := q.beginRound()
	defer q.endRound()
	var handled []markRange
	for _, m := range turns {
		share := min(roundSize/len(turns), d.size.Get())
		names, ok := d.readMarks(ctx, m.from, share)
		if !ok {
			return turns
		}
		names = slices.DeleteFunc(names, func(name string) bool { return !m.has(name) })
		added := d.add(ctx, names, share)
		if added < len(names) || added == share {
			rest := markRange{m.queue, after(names[:added]), m.before}
			q.add(rest)
			m.before = rest.from
		}
		handled = append(handled, m)
	}
	kept := d.finish(ctx)
	return slices.DeleteFunc(handled, func(m markRange) bool { return !slices.ContainsFunc(kept, m.has) })
}

func (d *delivery) readMarks(ctx context.Context, from string, limit int) (names []string, ok bool) {
	var page []task.Setting
	err := d.size.Do(ctx, func(ctx context.Context, _ int) (_ int, err error) {
		page, err = d.Store.ReadSettings(ctx, task.SettingRange{Kind: task.EndMark, From: from, Limit: limit})
		return portion.Amount(len(page), limit, err), err
	})
	if err != nil {
		d.err = err
		return nil, false
	}
	for i := range page {
		names = append(names, page[i].Name)
	}
	return names, true
}

// after returns the least name that follows a page.
func after(page []string) string { return page[len(page)-1] + "\x00" }

// add adds the first of some marks, until these have so many tasks to alert. It returns how many it has added.
func (d *delivery) add(ctx context.Context, marks []string, tasks int) (added int) {
	for ; added < len(marks) && tasks > 0; added++ {
		mark := marks[added]
		d.marks = append(d.marks, mark)
		switch end, ok := task.ParseEnd(mark); {
		case !ok: // it names no task
		case !end.ForChildren:
			d.pending[end.ParentID] = append(d.pending[end.ParentID], mark)
			tasks--
		default:
			children, err := d.addChildren(ctx, end.ParentID, mark)
			if err != nil {
				d.err, d.kept[mark] = err, true
			}
			tasks -= children
		}
	}
	return added
}

// finish alerts the tasks of the added marks, and deletes these. It returns those that remain.
func (d *delivery) finish(ctx context.Context) (remaining []string) {
	d.flush(ctx)
	marks, kept := d.marks, d.kept
	d.marks, d.kept = nil, map[string]bool{}
	done := slices.DeleteFunc(slices.Clone(marks), func(mark string) bool { return kept[mark] })
	if err := d.Holder.DeleteMarks(ctx, done); err != nil {
		d.err = err
		return marks
	}
	return slices.Collect(maps.Keys(kept))
}

// addChildren includes those that the store has as watching, since their check may be under way.
func (d *delivery) addChildren(ctx context.Context, parent, mark string) (children int, _ error) {
	for q := (task.Query{Parent: parent, Among: task.UnfinishedStates, Limit: fewChildren}); ; {
		var page []task.Record
		var next string
		err := d.size.Do(ctx, func(ctx context.Context, size int) (_ int, err error) {
			q.Limit = min(q.Limit, size)
			page, next, err = d.Store.List(ctx, q)
			return portion.Amount(len(page), q.Limit, err), err
		})
		children += len(page)
		for i := range page {
			if child := &page[i]; child.NeedsParentsEnd() {
				d.pending[child.ID] = append(d.pending[child.ID], mark)
			}
		}
		if len(d.pending) >= pageSize {
			d.flush(ctx)
		}
		if err != nil || next == "" {
			return children, err
		}
		q.Before, q.Limit = next, min(8*q.Limit, pageSize)
	}
}

// flush alerts the pending tasks.
func (d *delivery) flush(ctx context.Context) {
	for _, id := range d.alert(ctx, slices.Sorted(maps.Keys(d.pending))) {
		for _, mark := range d.pending[id] {
			d.kept[mark] = true
		}
	}
	clear(d.pending)
}

// alert returns those of the tasks that may be unfinished, and were not alerted.
func (d *delivery) alert(ctx context.Context, ids []string) (missed []string) {
	others, err := d.Holder.Alert(ctx, ids)
	if err != nil {
		d.err = err
		return ids
	}
	if len(others) == 0 {
		return nil
	}
	stored, err := portion.Collect(ctx, d.size, others, d.Store.GetMany)
	if err != nil {
		d.err = err
		return others
	}
	byJournal := map[uint32][]string{}
	for i := range stored {
		if r := &stored[i]; !r.State.Terminal() {
			byJournal[r.Journal.ID] = append(byJournal[r.Journal.ID], r.ID)
		}
	}
	for _, journal := range slices.Sorted(maps.Keys(byJournal)) {
		missed = append(missed, d.alertPeer(ctx, journal, byJournal[journal])...)
	}
	return missed
}

func (d *delivery) alertPeer(ctx context.Context, journal uint32, ids []string) (missed []string) {
	if d.AlertPeer == nil || slices.Contains(d.away, journal) {
		return ids
	}
	missed, err := d.AlertPeer(ctx, journal, ids)
	if err != nil {
		d.err = err
		d.away = append(d.away, journal)
		return ids
	}
	return missed
}
