package file

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
)

// mark is the index entry of a cold task. It follows the record in c/, where a Decoder does not read:
//
//	<shelf> <at> <wake> <seq> <bytes> <length of the shelf>
//
// The numbers have 8 bytes each, the length 4.
type mark struct {
	shelf                string
	at, wake, seq, bytes uint64
}

const markNumbers = 4*8 + 4

func newMark(c *task.Change) *mark {
	return &mark{string(record.AppendShelf(nil, c.Cold.Shelf)), uint64(c.Cold.At), uint64(c.Cold.Wake), c.Record.Seq, uint64(c.Cold.Bytes)}
}

func (m *mark) append(b []byte) []byte {
	b = appendNumbers(append(b, m.shelf...), m.at, m.wake, m.seq, m.bytes)
	return binary.BigEndian.AppendUint32(b, uint32(len(m.shelf)))
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return b
}

func parseNumbers(b []byte, numbers ...*uint64) {
	for i, n := range numbers {
		*n = binary.BigEndian.Uint64(b[8*i:])
	}
}

// parseMark returns the mark at the end of a value in c/, and apart from it its shelf.
func parseMark(value []byte) (m mark, shelf []byte, err error) {
	end := len(value) - markNumbers
	if end < 0 {
		return m, nil, errDamaged
	}
	size := int(binary.BigEndian.Uint32(value[len(value)-4:]))
	if size == 0 || size > end {
		return m, nil, errDamaged
	}
	parseNumbers(value[end:], &m.at, &m.wake, &m.seq, &m.bytes)
	return m, value[end-size : end], nil
}

func (m *mark) delayed() bool { return m.shelf[0] == 0 }

func appendPlace(b []byte, p task.Place) []byte {
	return append(appendNumbers(b, uint64(p.At), p.Seq), p.ID...)
}

// placeHead is the length of a place before the id.
const placeHead = 2 * 8

// shelfCount is the value of a key in n/, or a change of it.
type shelfCount struct{ tasks, bytes, lastSeq uint64 }

func (c *shelfCount) parse(value []byte) error {
	if len(value) != 3*8 {
		return fmt.Errorf("a count of cold tasks is %x: %w", value, errDamaged)
	}
	parseNumbers(value, &c.tasks, &c.bytes, &c.lastSeq)
	return nil
}

// Shelves counts the cold tasks. It blocks for the disk.
func (s *Store) Shelves(ctx context.Context) ([]task.ShelfCount, error) {
	return reading(ctx, s, func(in *instance) (all []task.ShelfCount, err error) {
		var d record.Decoder
		err = in.scan(ctx, countPrefix, "", func(encoded string, value []byte) error {
			var c shelfCount
			name, err := d.Shelf([]byte(encoded))
			err = errors.Join(err, c.parse(value))
			all = append(all, task.ShelfCount{Shelf: name, Tasks: int(c.tasks), Bytes: int(c.bytes), LastSeq: c.lastSeq})
			return err
		})
		return all, err
	})
}

// ReadCold returns cold tasks, with the same fields as Load. It blocks for the disk.
func (s *Store) ReadCold(ctx context.Context, q *task.ColdQuery) (*task.ColdPages, error) {
	shelves, byWake, ids := slices.Clone(q.Shelves), q.ByWake, slices.Clone(q.IDs) // they may still be read after ctx has ended
	rangeBytes := q.RangeBytes()
	return reading(ctx, s, func(in *instance) (p *task.ColdPages, err error) {
		c := &coldSearch{in: in, rangeBytes: rangeBytes}
		if c.records, err = in.view.NewIter(&pebble.IterOptions{LowerBound: []byte(coldPrefix), UpperBound: after(coldPrefix)}); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, c.records.Close()) }()
		if c.index, err = c.records.Clone(pebble.CloneOptions{}); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, c.index.Close()) }()
		p = &task.ColdPages{Shelves: make([][]task.ColdRecord, len(shelves))}
		for i, want := range shelves {
			if p.Shelves[i], err = c.page(record.AppendShelf([]byte(queuePrefix), want.Shelf), want.ColdRange); err != nil {
				return nil, err
			}
		}
		for _, id := range ids {
			if p.ByID, err = c.add(p.ByID, id); err != nil {
				return nil, err
			}
		}
		p.ByWake, err = c.page([]byte(wakePrefix), byWake)
		return p, err
	})
}

// coldSearch reads cold tasks from one snapshot.
type coldSearch struct {
	in             *instance
	records, index *pebble.Iterator
	dec            record.Decoder
	key            []byte
	rangeBytes     int
}

// page returns a range of the index whose keys have this prefix.
func (c *coldSearch) page(prefix []byte, want task.ColdRange) (page []task.ColdRecord, err error) {
	if want.Limit == 0 {
		return nil, nil
	}
	page = make([]task.ColdRecord, 0, want.Limit)
	c.index.SetBounds(appendPlace(slices.Clone(prefix), want.From), append(slices.Clone(prefix), 0xff)) // no time is negative
	left := c.rangeBytes
	for ok := c.index.First(); ok && len(page) < want.Limit && err == nil; ok = c.index.Next() {
		key, i := c.index.Key(), len(page)
		page, err = c.add(page, string(key[min(len(prefix)+placeHead, len(key)):]))
		if len(page) > i {
			if page[i].Damage != nil {
				c.placeDamaged(&page[i], prefix, key[len(prefix):])
			}
			if left = page[i].CutAt(i, left); page[i].Cut {
				break
			}
		}
	}
	return page, errors.Join(err, c.index.Error())
}

// add appends a task if it is cold.
func (c *coldSearch) add(page []task.ColdRecord, id string) ([]task.ColdRecord, error) {
	c.key = appendKey(c.key[:0], coldPrefix, id)
	value, there := seek(c.records, c.key)
	if !there {
		return page, c.records.Error()
	}
	page = append(page, task.ColdRecord{})
	r := &page[len(page)-1]
	r.ID = id
	err := c.decode(value, r)
	if errors.Is(err, errDamaged) {
		c.in.salvage(&r.Record, task.None, err)
		if shelf := r.Cold.Shelf; shelf.Function != "" {
			r.Function, r.Owner = shelf.Function, shelf.Owner
		}
		return page, nil
	}
	return page, err
}

// placeDamaged gives a damaged task the place that its entry has in the index with this prefix, so that
// the next page can begin there.
func (c *coldSearch) placeDamaged(r *task.ColdRecord, prefix, place []byte) {
	var at uint64
	parseNumbers(place, &at, &r.Seq)
	if string(prefix) == wakePrefix {
		r.Cold.Wake = int64(at)
	} else if shelf, err := c.dec.Shelf(prefix[len(queuePrefix):]); err == nil {
		r.Cold.At, r.Cold.Shelf = int64(at), shelf
		r.Function, r.Owner = shelf.Function, shelf.Owner
	}
}

func (c *coldSearch) decode(value []byte, r *task.ColdRecord) error {
	m, shelf, err := parseMark(value)
	if err != nil {
		return err
	}
	r.Cold = task.Cold{At: int64(m.at), Wake: int64(m.wake), Bytes: int(m.bytes)}
	if r.Cold.Shelf, err = c.dec.Shelf(shelf); err != nil {
		return err
	}
	if _, err := c.dec.Record(value, &r.Record, record.All); err != nil {
		r.Seq = m.seq
		return err
	}
	return c.in.messages(&c.dec, &r.Record)
}
