package task

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
)

const (
	// MaxDeletedSignals is how many of its deleted signals a task still recognizes.
	MaxDeletedSignals = 1000
	// DeletedSignalBytes is the size of each, in memory and in the store.
	DeletedSignalBytes = 16
	// deletedInNote keeps the write small that adds only a few.
	deletedInNote = 50
)

// DeletedSignals has the last signals that a task has deleted, so that a repeat of one does not count twice. It is a
// ring, whose next place follows from Run.DeletedSignals.
type DeletedSignals []DeletedSignal

// DeletedSignal has a hash of the name and the ID, and Signal.Digest.
type DeletedSignal struct{ Key, Digest uint64 }

func signalKey(s *Signal) uint64 {
	sum := sha256.Sum256(appendTexts(nil, s.Name, s.ID))
	return binary.BigEndian.Uint64(sum[:])
}

// Find returns the signal with the name and ID of s, without its value; nil if there is none.
func (d DeletedSignals) Find(s *Signal) *Signal {
	if len(d) == 0 {
		return nil
	}
	key := signalKey(s)
	for _, known := range d {
		if known.Key == key {
			return &Signal{Name: s.Name, ID: s.ID, Digest: known.Digest}
		}
	}
	return nil
}

// Add deletes signals that were read, oldest first, and takes them out of the sums of run. It returns the notes to
// write with run.
func (d *DeletedSignals) Add(run *Run, signals []Signal) (notes []Note) {
	changed := map[int]bool{}
	for i := range signals {
		s := &signals[i]
		place := int(run.DeletedSignals % MaxDeletedSignals)
		if len(*d) < MaxDeletedSignals {
			place = len(*d)
			*d = append(*d, DeletedSignal{})
		}
		(*d)[place] = DeletedSignal{signalKey(s), s.Digest}
		changed[place/deletedInNote] = true
		notes = append(notes, Note{Name: signalNote(s.Number)})
		run.DeletedSignals++
		run.Inbox.Signals--
		run.Inbox.Bytes -= int32(s.Bytes())
	}
	for _, index := range slices.Sorted(maps.Keys(changed)) {
		notes = append(notes, d.note(index))
	}
	return notes
}

func (d DeletedSignals) note(index int) Note {
	n := Note{Name: fmt.Sprintf("g%02d", index)}
	for _, s := range d[index*deletedInNote : min((index+1)*deletedInNote, len(d))] {
		n.Body = binary.BigEndian.AppendUint64(n.Body, s.Key)
		n.Body = binary.BigEndian.AppendUint64(n.Body, s.Digest)
	}
	return n
}

// decode adds the content of the next note.
func (d *DeletedSignals) decode(b []byte) bool {
	for ; len(b) >= DeletedSignalBytes; b = b[DeletedSignalBytes:] {
		*d = append(*d, DeletedSignal{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])})
	}
	return len(b) == 0 && len(*d) <= MaxDeletedSignals
}
