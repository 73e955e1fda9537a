package record

import "reparto/internal/core/task"

// AppendShelf appends the name of a shelf. No encoded name is the beginning of another.
func AppendShelf(b []byte, s task.Shelf) []byte {
	b = appendString(append(b, byte(s.Priority)), s.Function)
	return appendString(appendString(b, s.Owner), s.Key)
}

// Shelf decodes the output of AppendShelf. It returns the strings of the last call again if the
// value is the same, since the tasks of a page mostly share their shelf.
func (d *Decoder) Shelf(value []byte) (task.Shelf, error) {
	if len(value) == 0 {
		return task.Shelf{}, ErrDamaged
	}
	if last := &d.lastShelf; last.encoded != string(value) {
		d.b, d.err = value[1:], nil
		s := task.Shelf{Priority: int(value[0])}
		for _, part := range [...]*string{&s.Function, &s.Owner, &s.Key} {
			*part = string(d.take(d.uvarint()))
		}
		if d.err != nil || s.Priority > task.LinePriority {
			return s, ErrDamaged
		}
		last.encoded, last.name = string(value), s
	}
	return d.lastShelf.name, nil
}

type decodedShelf struct {
	encoded string
	name    task.Shelf
}
