package output

import (
	"context"
	"hash/maphash"

	"reparto/internal/core/task"
)

// History says which steps have sent the data that a reader has. The zero History is that of a reader without
// data. Only one goroutine may use it.
type History struct {
	steps map[uint64]struct{} // the hashes of their names; at most task.MaxSteps
	// others says that there may be data that belongs to none of steps.
	others bool
	// unsure says that the reader may have data of a step that is missing in steps. It implies others.
	unsure bool
}

var stepSeed = maphash.MakeSeed()

// stepBytes is the memory of an entry of History.steps, with the room that a map keeps free.
const stepBytes = 32

// Bytes returns the memory of the History.
func (h *History) Bytes() int { return len(h.steps) * stepBytes }

// Add adds a Batch that the reader gets. If a step begins again with it, Add returns that step, and whether all
// earlier data belongs to it.
func (h *History) Add(b Batch) (restarted string, all bool) {
	h.others = h.others || b.Skipped > 0
	if step := b.Begins(); step != "" {
		_, had := h.steps[maphash.String(stepSeed, step)]
		if had || h.unsure {
			restarted, all = step, !h.others && len(h.steps) == 1
		}
	}
	for i := range b.Items {
		h.addItem(&b.Items[i])
	}
	return restarted, all
}

func (h *History) addItem(it *Item) {
	switch {
	case it.Kind != Data:
	case it.Step == "":
		h.others = true
	case len(h.steps) == task.MaxSteps:
		h.others, h.unsure = true, true
	case h.steps == nil:
		h.steps = map[uint64]struct{}{maphash.String(stepSeed, it.Step): {}}
	default:
		h.steps[maphash.String(stepSeed, it.Step)] = struct{}{}
	}
}

// ReadHistory returns the History of a reader that got the items of c before the one at end, in an earlier call.
// That reader may have items which the task no longer keeps.
func ReadHistory(ctx context.Context, c Cursor, end Position) (History, error) {
	var h History
	for c.Position().Before(end) {
		b, ok, err := c.Next(ctx)
		if err != nil {
			return History{}, err
		}
		if !ok || b.Skipped > 0 {
			h.others, h.unsure = true, true
		}
		if !ok {
			break
		}
		for i := 0; i < len(b.Items) && b.Items[i].Before(end); i++ {
			h.addItem(&b.Items[i])
		}
	}
	return h, nil
}

// Begins returns the step that begins with the Batch, or "".
func (b *Batch) Begins() string {
	if len(b.Items) == 0 || !b.Items[0].Begins {
		return ""
	}
	return b.Items[0].Step
}
