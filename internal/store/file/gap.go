package file

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// minGapChanges is the number of changes from which a Write looks for gaps among older IDs.
	// For fewer, opening an iterator takes longer than looking up each ID.
	minGapChanges = 8
	// gapPrefix is the length of the beginning that all IDs in a gap share: 256 ms of a
	// UUIDv7. It limits the deleted keys that one search has to skip.
	gapPrefix = len("0197a2c4-5e")
)

// gap is a range of content keys without a stored task. Generated IDs ascend with time, so one
// search usually shows that the new IDs of many Writes are unused. The store's token guards it.
type gap struct {
	it       *pebble.Iterator // nil before the first search for a batch
	taken    []byte           // the greatest key of a body in the batch
	from, to []byte           // to is not included
}

// timeOrdered reports whether id looks like a UUIDv7. A wrong answer only costs time.
func timeOrdered(id string) bool { return len(id) == 36 && id[13:15] == "-7" }

func (g *gap) contains(key []byte) bool {
	return bytes.Compare(g.from, key) <= 0 && bytes.Compare(key, g.to) < 0
}

// ahead reports whether key comes after the gap, as the IDs of later Writes probably will.
func (g *gap) ahead(key []byte) bool { return bytes.Compare(key, g.to) >= 0 }

// take records a key that the batch stores.
func (g *gap) take(key []byte) {
	if bytes.Compare(key, g.taken) > 0 {
		g.taken = append(g.taken[:0], key...)
	}
}

// search finds the gap that begins at the content key of a timeOrdered ID. It blocks for the
// disk. The gap is empty if the key exists, or after an error: that may be damage to
// another task, so the caller must then look up the key itself.
func (g *gap) search(db *pebble.DB, key []byte) {
	g.from, g.to = append(g.from[:0], key...), g.to[:0]
	if g.it == nil {
		it, err := db.NewIter(&pebble.IterOptions{LowerBound: []byte(contentPrefix), UpperBound: after(contentPrefix)})
		if err != nil {
			return
		}
		g.it = it
	}
	limit := append(append(g.to, key[:len(contentPrefix)+gapPrefix]...), 0xff)
	if g.it.SeekGEWithLimit(key, limit) == pebble.IterValid {
		g.to = append(limit[:0], g.it.Key()...)
	} else if g.it.Error() == nil {
		g.to = limit
	}
}

// endBatch removes the batch's keys from the gap, and releases the view of the database.
func (g *gap) endBatch() {
	if bytes.Compare(g.taken, g.from) >= 0 {
		g.from = append(append(g.from[:0], g.taken...), 0)
	}
	it := g.it
	if g.it, g.taken = nil, g.taken[:0]; it != nil {
		_ = it.Close() // repeats the error that search has handled
	}
}
