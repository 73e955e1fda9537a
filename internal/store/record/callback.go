package record

import (
	"encoding/binary"
	"maps"
	"slices"

	"reparto/internal/core/task"
)

// appendCallback sorts the metadata, so that equal records have equal bytes.
func appendCallback(b []byte, c *task.Callback) []byte {
	b = appendString(b, c.Function)
	b = appendString(b, c.TaskID)
	b = binary.AppendVarint(b, int64(c.MaxAttempts))
	b = binary.AppendVarint(b, int64(c.TTL))
	b = binary.AppendUvarint(b, uint64(len(c.Metadata)))
	for _, k := range slices.Sorted(maps.Keys(c.Metadata)) {
		b = appendString(appendString(b, k), c.Metadata[k])
	}
	return b
}

func (d *Decoder) callback() *task.Callback {
	return &task.Callback{Function: d.name(), TaskID: string(d.take(d.uvarint())), MaxAttempts: d.int(), TTL: d.duration(), Metadata: d.pairs()}
}
