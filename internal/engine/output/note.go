package output

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"

	"reparto/internal/core/task"
)

// A note has items of one attempt. It is named after its last position, so the notes with items
// after a position are a range of names. Notes may overlap, since a worker sends items again that
// were stored but not acknowledged; readers skip what they have had.
const (
	notePrefix   = "o"
	progressNote = "p" // the latest progress; it follows the names of all other notes of the output
	// noteVersion begins each note. Another encoding needs another number, which this one refuses.
	noteVersion = 1
	// noteOverhead is what a note counts beside its body. It bounds the number of a task's notes.
	noteOverhead = 64
)

// The last letter of a name. A Mark must neither replace nor precede the item of its number.
const (
	endsWithItem = 'i'
	endsWithMark = 'm'
	endsAttempt  = 'z' // the note has only a Mark
)

// noteName is the name of a note with items.
type noteName struct {
	last   Position
	ending byte
}

func (n noteName) String() string {
	return fmt.Sprintf("%s%08x%016x%c", notePrefix, n.last.Attempt, n.last.Number, n.ending)
}

func (n noteName) compare(o noteName) int {
	return cmp.Or(n.last.Compare(o.last), cmp.Compare(n.ending, o.ending))
}

var errDamaged = errors.New("a stored part of the task's output is damaged, or was written by a newer balancer")

func parseName(name string) (noteName, error) {
	if len(name) != len(notePrefix)+8+16+1 {
		return noteName{}, errDamaged
	}
	attempt, err := strconv.ParseUint(name[1:9], 16, 31)
	number, err2 := strconv.ParseUint(name[9:25], 16, 64)
	if err != nil || err2 != nil {
		return noteName{}, errDamaged
	}
	return noteName{Position{int32(attempt), number}, name[25]}, nil
}

// namesAfter returns the lowest name of the notes that end after p.
func namesAfter(p Position) string { return noteName{p, '~'}.String() }

// nameOf returns the name of the note with these items.
func nameOf(items []Item) noteName {
	last := &items[len(items)-1]
	if last.Kind == Mark {
		return noteName{last.Position, endsWithMark}
	}
	return noteName{last.Position, endsWithItem}
}

// endNote returns the note that says where an attempt has ended.
func endNote(last Position) task.Note {
	return task.Note{Name: noteName{last, endsAttempt}.String(), Body: encode([]Item{{Position: last}})}
}

// encode returns the body of a note. The items must be of one attempt, in ascending order.
func encode(items []Item) []byte {
	size := 2 * binary.MaxVarintLen64
	for i := range items {
		size += items[i].storedBytes()
	}
	b := binary.AppendUvarint(append(make([]byte, 0, size), noteVersion), uint64(items[0].Attempt))
	b, steps := appendSteps(b, items)
	var before uint64
	for i := range items {
		it := &items[i]
		b = binary.AppendUvarint(b, headOf(it, steps))
		b = binary.AppendUvarint(b, it.Number-before)
		b = append(binary.AppendUvarint(b, uint64(len(it.Body))), it.Body...)
		before = it.Number
	}
	return b
}

// decode appends the items of a note. They refer to the memory of b.
func decode(items []Item, b []byte) ([]Item, error) {
	bad := len(b) == 0 || b[0] != noteVersion
	number := func() uint64 {
		n, size := binary.Uvarint(b)
		b, bad = b[max(size, 0):], bad || size <= 0
		return n
	}
	number() // the version
	attempt := number()
	at := Position{Attempt: int32(min(attempt, math.MaxInt32))}
	var steps []string
	for len(b) > 0 && !bad {
		head := number()
		at.Number += number()
		size := number()
		if size > uint64(len(b)) {
			return nil, errDamaged
		}
		it := Item{Position: at, Kind: Kind(head & math.MaxUint8), Body: b[:size:size]}
		b = b[size:]
		if it.listsSteps() {
			steps = decodeSteps(it.Body)
			continue
		}
		if !it.setStoredStep(head, steps) {
			return nil, errDamaged
		}
		items = append(items, it)
	}
	if bad {
		return nil, errDamaged
	}
	return items, nil
}

// decodeAfter returns the items of these notes that are after p, without those that overlap.
func decodeAfter(notes []task.Note, p Position) (items []Item, err error) {
	for _, n := range notes {
		from := len(items)
		if items, err = decode(items, n.Body); err != nil {
			return nil, err
		}
		items = append(items[:from], after(items[from:], p)...)
		if len(items) > 0 {
			p = items[len(items)-1].Position
		}
	}
	return items, nil
}

// pageOf returns the query for the next notes of a task, from a name on.
func pageOf(id, from string) task.NoteQuery {
	return task.NoteQuery{TaskIDs: []string{id}, From: from, Before: progressNote, Bytes: pageBytes}
}

// pageBytes is how much of a task's output is read at a time.
const pageBytes = 256 << 10

// PageMemory is about the memory for a page and a copy of it, in bytes. Very small items need more.
const PageMemory = 2 * (pageBytes + dueBytes + MaxItem)
