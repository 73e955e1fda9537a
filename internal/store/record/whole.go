package record

import (
	"fmt"

	"reparto/internal/core/task"
)

// AppendTask appends all of r to b, including ID, payload, result, messages and stacks.
func AppendTask(b []byte, r *task.Record) []byte {
	b = appendString(b, r.ID)
	b = appendBytes(b, Append(nil, r, false))
	for t := range texts(r) {
		b = appendString(b, *t.In(r))
	}
	return AppendContent(b, &r.Task)
}

// ParseTask decodes the output of AppendTask from this version or an older one. The
// record does not refer to the memory of b.
func ParseTask(b []byte) (*task.Record, error) {
	frame := Decoder{b: b}
	r := &task.Record{Task: task.Task{ID: string(frame.take(frame.uvarint()))}}
	record := frame.take(frame.uvarint())
	if frame.err != nil {
		return nil, frame.err
	}
	var d Decoder
	if _, err := d.Record(record, r, All); err != nil {
		return nil, fmt.Errorf("task %q: %w", r.ID, err)
	}
	for _, t := range d.Apart {
		*t.In(r) = string(frame.take(frame.uvarint()))
	}
	if frame.err != nil {
		return nil, fmt.Errorf("task %q: %w", r.ID, frame.err)
	}
	if err := d.Content(frame.b, &r.Task); err != nil {
		return nil, fmt.Errorf("task %q: %w", r.ID, err)
	}
	return r, nil
}
