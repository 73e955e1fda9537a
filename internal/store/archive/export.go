package archive

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
)

// Export writes the whole store to w and calls progress after each task. The archive is
// complete only if Export returns nil. It blocks for the store and for w.
func Export(ctx context.Context, from Source, w io.Writer, progress func(Counts)) (Counts, error) {
	e := &exporter{w: bufio.NewWriterSize(w, 1<<20)}
	e.write(fmt.Appendf(nil, "%s%d\n", magic, version))
	err := each(ctx, from, func(c task.Change) error {
		if c.Record == nil {
			e.counts.Settings++
			e.body = binary.AppendUvarint(append(e.body[:0], byte(c.Setting.Kind)), uint64(len(c.Setting.Name)))
			e.body = append(append(e.body, c.Setting.Name...), c.Setting.Body...)
			return e.entry(settingEntry, e.body)
		}
		if len(c.Notes) > 0 {
			e.body = record.AppendNotes(e.body[:0], c.Notes)
			if err := e.entry(notesEntry, e.body); err != nil {
				return err
			}
		}
		e.body = record.AppendTask(e.body[:0], c.Record)
		e.counts.Tasks++
		err := e.entry(taskEntry, e.body)
		progress(e.counts)
		return err
	})
	if err == nil {
		err = e.entry(endEntry, nil)
	}
	if err == nil {
		err = e.w.Flush()
	}
	return e.counts, err
}

type exporter struct {
	w      *bufio.Writer
	sum    uint32
	body   []byte // of the last entry; reused for the next
	counts Counts
}

// write writes b and adds it to the sum. The buffer keeps an error and returns it from
// the next writeSum or Flush.
func (e *exporter) write(b []byte) {
	_, _ = e.w.Write(b)
	e.sum = crc32.Update(e.sum, castagnoli, b)
	e.counts.Bytes += int64(len(b))
}

func (e *exporter) writeSum() error {
	_, err := e.w.Write(binary.LittleEndian.AppendUint32(nil, e.sum))
	e.counts.Bytes += 4
	return err
}

func (e *exporter) entry(kind byte, body []byte) error {
	e.write(binary.AppendUvarint([]byte{kind}, uint64(len(body))))
	if err := e.writeSum(); err != nil {
		return err
	}
	e.write(body)
	return e.writeSum()
}
