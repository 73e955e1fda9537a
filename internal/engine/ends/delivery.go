package ends

import (
	"context"
	"maps"
	"slices"

	"reparto/internal/core/task"
)

// fewChildren is the size of the first page of children. A store may allocate a whole page.
const fewChildren = 8

// delivery handles the marks of one round.
type delivery struct {
	Options

	// pending has the tasks to alert, each with the marks that need that.
	pending map[string][]string
	// kept has the marks of the present page that must stay.
	kept map[string]bool
	// away has the journals whose holders have not answered. They are not asked again in this round.
	away []uint32
	err  error // the last one
}

// handle alerts the tasks of some marks, and deletes these. It reports whether any remain.
func (d *delivery) handle(ctx context.Context, marks []string) (remain bool) {
	d.pending, d.kept = map[string][]string{}, map[string]bool{}
	for _, mark := range marks {
		switch end, ok := task.ParseEnd(mark); {
		case !ok: // it names no task
		case !end.ForChildren:
			d.pending[end.ParentID] = append(d.pending[end.ParentID], mark)
		default:
			if err := d.addChildren(ctx, end.ParentID, mark); err != nil {
				d.err, d.kept[mark] = err, true
			}
		}
	}
	d.flush(ctx)
	done := slices.DeleteFunc(slices.Clone(marks), func(mark string) bool { return d.kept[mark] })
	if err := d.Holder.DeleteMarks(ctx, done); err != nil {
		d.err = err
		return true
	}
	return len(d.kept) > 0
}

// addChildren includes those that the store has as watching, since their check may be under way.
func (d *delivery) addChildren(ctx context.Context, parent, mark string) error {
	for q := (task.Query{Parent: parent, Among: task.UnfinishedStates, Limit: fewChildren}); ; {
		limited, cancel := context.WithTimeout(ctx, d.ReadLimit)
		page, next, err := d.Store.List(limited, q)
		cancel()
		for i := range page {
			if child := &page[i]; child.NeedsParentsEnd() {
				d.pending[child.ID] = append(d.pending[child.ID], mark)
			}
		}
		if len(d.pending) >= pageSize {
			d.flush(ctx)
		}
		if err != nil || next == "" {
			return err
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
	limited, cancel := context.WithTimeout(ctx, d.ReadLimit)
	defer cancel()
	stored, err := d.Store.GetMany(limited, others)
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
