package ledger

import (
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"time"

	"reparto/gen/reason"
	"reparto/internal/core/task"
)

// A handler gets what it has saved in an assignment, or in the answer to a wait or a receive. What does not fit
// into one message follows in pages; see PAGES in worker.proto. The ledger knows the size of each value, so it plans
// a Page. The caller reads the notes of Page.Reads, and completes the page with Fill.

// Selection names the part of a ledger that a handler is yet to get. Its zero value selects all.
type Selection struct {
	first int
	only  []int // ascending indices of names, none below first; nil: all from first on
	// skip is how many signals of the first name an earlier page had.
	skip int
}

// Select returns the Selection of some names, which must be at least one, by their ascending indices.
func Select(indices ...int) Selection { return Selection{first: indices[0], only: indices} }

// Encode returns the selection as a next_page: first and skip as varints, then a bit for each index from first on.
func (s Selection) Encode() []byte {
	b := binary.AppendUvarint(nil, uint64(s.first))
	b = binary.AppendUvarint(b, uint64(s.skip))
	if s.only == nil {
		return b
	}
	bits := make([]byte, (s.only[len(s.only)-1]-s.first)/8+1)
	for _, index := range s.only {
		bits[(index-s.first)/8] |= 1 << ((index - s.first) % 8)
	}
	return append(b, bits...)
}

// ParseSelection is the reverse of Encode. The error is a *task.StepError.
func ParseSelection(b []byte) (Selection, error) {
	first, size := binary.Uvarint(b)
	b = b[max(size, 0):]
	skip, skipSize := binary.Uvarint(b)
	bits := b[max(skipSize, 0):]
	if size <= 0 || skipSize <= 0 || first > task.MaxSteps || skip > task.MaxSignals || len(bits) > task.MaxSteps/8+1 {
		return Selection{}, task.StepErrorf(reason.InvalidStep, "invalid page: send a next_page as it came")
	}
	s := Selection{first: int(first), skip: int(skip)}
	for bit := range 8 * len(bits) {
		if bits[bit/8]>>(bit%8)&1 == 1 {
			s.only = append(s.only, s.first+bit)
		}
	}
	return s, nil
}

// indices yields the selected ones among so many names.
func (s Selection) indices(names int) iter.Seq[int] {
	return func(yield func(int) bool) {
		if s.only == nil {
			for index := s.first; index < names && yield(index); index++ {
			}
		}
		for _, index := range s.only {
			if index >= names || !yield(index) {
				return
			}
		}
	}
}

// from returns the rest of the selection.
func (s Selection) from(index, skip int) Selection {
	rest := Selection{first: index, skip: skip}
	if s.only != nil {
		at, _ := slices.BinarySearch(s.only, index)
		rest.only = s.only[at:]
	}
	return rest
}

// Page is the plan of one message. It does not refer to its ledger, so it may be used without that one's lock.
type Page struct {
	items []pageItem
	// Next is the encoded Selection of what follows; nil: nothing does.
	Next []byte
	// The spans are the notes that have the values of the items.
	outcomeSpans, stepSpans []span
	signalSpans             []numberSpan
	// Looked is the last time at which an earlier attempt may have acted on an outcome. The caller sets it.
	Looked time.Time
}

type pageItem struct {
	index int
	name  Name
	// repeated says that an earlier page had the name, and this one has only more of its signals.
	repeated    bool
	withOutcome bool
	signals     []pageSignal
}

type pageSignal struct {
	index int
	signal
}

// span is a range of indices.
type span struct{ first, last int }

// numberSpan is a range of the numbers of signals.
type numberSpan struct{ first, last int64 }

// maxGapBytes is how much is read in vain rather than with another read.
const maxGapBytes = 16 << 10

// Page plans the first message of a selection, of about so many bytes unless it has only one value. It leaves out
// what the handler must not get at that time of the wall clock: sleeps that are not over, children to start again,
// and failures that no wait has returned.
func (l *Ledger) Page(selected Selection, wall time.Time, bytes int) *Page {
	p, used := &Page{}, 0
	fits := func(more int32) bool {
		fits := used == 0 || used+int(more) <= bytes
		used += int(more)
		return fits
	}
	for index := range selected.indices(len(l.names)) {
		n := l.names[index]
		if n.Restart || n.Kind == task.Sleep && n.Ended.After(wall) {
			continue
		}
		item, sent, size := pageItem{index: index, name: n}, 0, n.bytes
		if index == selected.first && selected.skip > 0 {
			item.repeated, sent, size = true, selected.skip, 0
		}
		item.withOutcome = n.State == task.Succeeded || n.Seen > 0
		if item.withOutcome {
			size += n.outcomeBytes
		}
		if sent < len(n.signals) { // a name comes with its first signal, so that skip is 0 only before the name
			size += l.inbox.signals[n.signals[sent]].bytes
		}
		if !fits(size) {
			p.Next = selected.from(index, sent).Encode()
			break
		}
		for ; sent < len(n.signals); sent++ {
			s := l.inbox.signals[n.signals[sent]]
			if len(item.signals) > 0 && !fits(s.bytes) {
				p.Next = selected.from(index, sent).Encode()
				break
			}
			item.signals = append(item.signals, pageSignal{n.signals[sent], s})
		}
		p.items = append(p.items, item)
		if p.Next != nil {
			break
		}
	}
	l.planReads(p)
	return p
}

func (l *Ledger) planReads(p *Page) {
	var outcomes, steps, signals []int
	for _, item := range p.items {
		if item.withOutcome {
			outcomes = append(outcomes, item.index)
		}
		if item.name.Kind.HasUserValue() {
			steps = append(steps, item.index)
		}
		for _, s := range item.signals {
			signals = append(signals, s.index)
		}
	}
	slices.Sort(signals)
	p.outcomeSpans = spansOf(outcomes, func(i int) int32 { return l.names[i].outcomeBytes })
	p.stepSpans = spansOf(steps, func(i int) int32 { return l.names[i].bytes })
	inbox := l.inbox.signals
	for _, s := range spansOf(signals, func(i int) int32 { return inbox[i].bytes }) {
		p.signalSpans = append(p.signalSpans, numberSpan{inbox[s.first].number, inbox[s.last].number})
	}
}

// spansOf returns ranges that cover ascending indices. bytesAt is the size of the note with an index.
func spansOf(indices []int, bytesAt func(int) int32) (spans []span) {
	for _, index := range indices {
		if len(spans) > 0 {
			last, gap := &spans[len(spans)-1], 0
			for i := last.last + 1; i < index; i++ {
				gap += int(bytesAt(i))
			}
			if gap <= maxGapBytes {
				last.last = index
				continue
			}
		}
		spans = append(spans, span{index, index})
	}
	return spans
}

// Reads returns the queries for the notes that Fill needs.
func (p *Page) Reads(taskID string) (queries []task.NoteQuery) {
	for _, s := range p.outcomeSpans {
		queries = append(queries, task.OutcomeNotes(taskID, s.first, s.last))
	}
	for _, s := range p.stepSpans {
		queries = append(queries, task.StepNotes(taskID, s.first, s.last))
	}
	for _, s := range p.signalSpans {
		queries = append(queries, task.SignalNotes(taskID, s.first, s.last))
	}
	return queries
}

// Content is what a handler gets of its saves in one message.
type Content struct {
	Steps    []task.Step // without children; Ended of a receipt is when its signal has come
	Children []Child
	Signals  []task.TakenSignal
	// Next is Page.Next.
	Next []byte
	// Incomplete says that the values lacked the outcome of a child, which seems to be open therefore. They were
	// read before it was written.
	Incomplete bool
}

// Child is a child or a clean-up, with its outcome if the handler may have that.
type Child struct {
	task.Input
	Name   string
	Digest uint64
	// Ended is the time of its outcome, and Unseen says that this follows Page.Looked.
	Ended  time.Time
	Unseen bool
}

// Fill returns the content of the page. The error is task.ErrDamagedNotes.
func (p *Page) Fill(values *task.Values) (*Content, error) {
	c := &Content{Next: p.Next}
	for _, item := range p.items {
		n := &item.name
		step, found := n.Step, true
		switch {
		case item.repeated:
		case n.Kind.StartsTask():
			child := Child{Name: n.Name, Digest: n.Digest}
			if item.withOutcome {
				var ended bool
				child.Input, ended = values.Outcomes[item.index]
				c.Incomplete = c.Incomplete || !ended
				if ended {
					child.Ended, child.Unseen = n.Ended, n.Ended.After(p.Looked)
				}
			}
			child.TaskID = n.ChildID
			c.Children = append(c.Children, child)
		case n.Kind.HasUserValue():
			step.Value, found = values.Steps[item.index]
			c.Steps = append(c.Steps, step)
		case n.Kind == task.Receipt && len(item.signals) > 0:
			step.Ended = time.UnixMicro(item.signals[0].sent)
			c.Steps = append(c.Steps, step)
		default:
			c.Steps = append(c.Steps, step)
		}
		for _, s := range item.signals {
			value, has := values.Signals[s.number]
			found = found && has
			c.Signals = append(c.Signals, task.TakenSignal{Name: s.name, ID: s.id, Value: value, By: n.Name})
		}
		if !found {
			return nil, fmt.Errorf("%w: the store lacks the value of %q", task.ErrDamagedNotes, n.Name)
		}
	}
	return c, nil
}
