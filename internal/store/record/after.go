package record

import (
	"encoding/binary"

	"reparto/internal/core/task"
)

// The options of a task.After, as bits.
const (
	afterAlways = 1 << iota
	afterPipe
	afterOmitResults
	afterCause // a cause follows the IDs
)

// after is the entry of a task's dependencies.
func after(c *coder, t tag, a **task.After) {
	if c.writing && *a != nil {
		c.put(t, appendAfter(nil, *a))
	} else if value, ok := c.take(t); ok {
		d := Decoder{b: value}
		*a = d.after()
		c.bad = d.err != nil
	}
}

func appendAfter(b []byte, a *task.After) []byte {
	var options byte
	for i, set := range [...]bool{a.Always, a.Pipe, a.OmitResults, a.Cause != nil} {
		if set {
			options |= 1 << i
		}
	}
	b = append(b, options)
	for _, n := range [...]int{a.Count, a.Open, a.Bytes} {
		b = binary.AppendVarint(b, int64(n))
	}
	listed := a.IDs[:min(len(a.IDs), task.ListedDependencies)]
	b = append(b, byte(len(listed)))
	for _, id := range listed {
		b = appendString(b, id)
	}
	if c := a.Cause; c != nil {
		b = appendString(appendString(appendString(append(b, byte(c.State)), c.TaskID), c.Reason), c.Message)
	}
	return b
}

func (d *Decoder) after() *task.After {
	text := func() string { return string(d.take(d.uvarint())) }
	options := d.byte()
	a := &task.After{
		Always: options&afterAlways != 0, Pipe: options&afterPipe != 0, OmitResults: options&afterOmitResults != 0,
		Count: d.int(), Open: d.int(), Bytes: d.int(),
	}
	for range d.byte() {
		a.IDs = append(a.IDs, text())
	}
	if options&afterCause != 0 {
		a.Cause = &task.Cause{State: task.State(d.byte()), TaskID: text(), Reason: text(), Message: text()}
	}
	return a
}

// AppendNotes appends the notes of a task to b.
func AppendNotes(b []byte, notes []task.Note) []byte {
	for _, n := range notes {
		b = appendBytes(appendString(b, n.Name), n.Body)
	}
	return b
}

// ParseNotes decodes the output of AppendNotes. The notes do not refer to the memory of b.
func ParseNotes(b []byte) (notes []task.Note, err error) {
	d := Decoder{b: b}
	for len(d.b) > 0 && d.err == nil {
		notes = append(notes, task.Note{Name: string(d.take(d.uvarint())), Body: append([]byte(nil), d.take(d.uvarint())...)})
	}
	return notes, d.err
}
