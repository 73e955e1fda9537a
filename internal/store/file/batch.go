package file

import (
	"strings"

	"github.com/cockroachdb/pebble/v2"
)

// groupedPrefixes are the first bytes of the keys that a batch collects separately.
const groupedPrefixes = "udrocqtUEDFLO"

// stateGroups is the number of further groups, for the keys in W: one for each state and order.
const stateGroups = 8

// batch collects the operations of one atomic commit, grouped by the prefix of their keys.
//
// Pebble inserts a key without a search if it directly follows the previous one. The IDs in
// a Write mostly ascend, but each task has keys under several prefixes. Operations on the
// same key keep their order.
type batch struct {
	main   *pebble.Batch
	groups [len(groupedPrefixes) + stateGroups]pebble.Batch
}

// begin starts an empty batch.
func (b *batch) begin(db *pebble.DB) {
	b.main = db.NewBatch()
	for i := range b.groups {
		b.groups[i].Reset()
	}
}

func (b *batch) group(key []byte) *pebble.Batch {
	if i := strings.IndexByte(groupedPrefixes, key[0]); i >= 0 {
		return &b.groups[i]
	}
	if key[0] == 'W' && len(key) >= stateHead {
		return &b.groups[len(groupedPrefixes)+int(2*key[1]+key[2])%stateGroups]
	}
	return b.main
}

func (b *batch) set(key, value []byte) error { return b.group(key).Set(key, value, nil) }

func (b *batch) delete(key []byte) error { return b.group(key).Delete(key, nil) }

// deleteRange deletes a range within one prefix.
func (b *batch) deleteRange(from, to []byte) error { return b.group(from).DeleteRange(from, to, nil) }

// size returns the bytes collected so far.
func (b *batch) size() int {
	n := b.main.Len()
	for i := range b.groups {
		n += b.groups[i].Len()
	}
	return n
}

// maxReusedBatch is the size in bytes of the largest batch whose groups keep their memory for the next.
const maxReusedBatch = 1 << 20

// end returns all operations as one batch of Pebble, which the caller commits and closes.
func (b *batch) end() (*pebble.Batch, error) {
	all := b.main
	b.main = nil
	for i := range b.groups {
		if g := &b.groups[i]; !g.Empty() {
			if err := all.Apply(g, nil); err != nil {
				return nil, err
			}
		}
	}
	if all.Len() > maxReusedBatch {
		clear(b.groups[:])
	}
	return all, nil
}
