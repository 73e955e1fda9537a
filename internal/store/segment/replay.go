package segment

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"reparto/internal/store/record"
)

// commitPrefix begins the key of each commit, and no other key.
const commitPrefix = "c/"

const commitKeySize = len(commitPrefix) + 8 + 8

// CommitOverhead is the length of a commit without its batch.
const CommitOverhead = headerSize + commitKeySize

// Mark identifies a commit.
type Mark struct {
	// Epoch is a random number that changes each time the store is opened. So neither a payload
	// nor the rest of an earlier crash can pass for a commit.
	Epoch uint64
	// Number is 1 more than that of the commit before.
	Number uint64
}

// Key returns the key of the commit's entry.
func (m Mark) Key() []byte {
	key := append(make([]byte, 0, commitKeySize), commitPrefix...)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(key, m.Epoch), m.Number)
}

// IsCommit reports whether e is a commit.
func (e Entry) IsCommit() bool { return bytes.HasPrefix(e.Key(), []byte(commitPrefix)) }

// Replay finds the commits that the database lacks after a restart. Set Last to the newest
// commit that it has, call Read with all data after that, and then End.
type Replay struct {
	// Last is the last commit found.
	Last Mark
	// Batches are those of the commits found, in their order.
	Batches [][]byte
	// Torn means that the log ends with a part of a write, which is left out.
	Torn bool

	last Write // of Last; without data if no commit was found
}

// Write is a commit with the entries before it, and their position.
type Write struct {
	Segment uint64
	Offset  int64
	Data    []byte
}

// Read finds the commits in data, which is a segment from an offset to its end. It keeps a part
// of data. It returns an error that wraps record.ErrDamaged if a commit is missing before
// another one: no crash does that, since a write begins only after the last one is on disk.
//
// Read searches for commits and does not check the entries between them. So a damaged payload
// affects only its own task.
func (r *Replay) Read(segment uint64, offset int64, data []byte) error {
	if r.last.Segment == 0 {
		r.last = Write{Segment: segment, Offset: offset}
	}
	for {
		commit, end := findCommit(data, r.Last)
		if commit == nil {
			r.Torn = len(bytes.TrimRight(data, "\x00")) > 0
			return nil
		}
		if number(commit) != r.Last.Number+1 {
			return fmt.Errorf("the log is intact only up to byte %d of %s, but has later writes in %s: %w",
				r.last.Offset+int64(len(r.last.Data)), Name(r.last.Segment), Name(segment), record.ErrDamaged)
		}
		r.Last.Number++
		r.Batches = append(r.Batches, bytes.Clone(commit.Value()))
		r.last = Write{segment, offset, data[:end]}
		offset, data = offset+int64(end), data[end:]
	}
}

// End decides on the last commit. synced is the number of a commit that is known to have been on
// disk, or 0. A later one is left out if an entry before it is incomplete. If it is complete, End
// returns it: it may exist only in a cache, so write and sync it again before its batch is used.
func (r *Replay) End(synced uint64) (unsynced Write, ok bool) {
	if len(r.Batches) == 0 || r.Last.Number <= synced {
		return Write{}, false
	}
	for data := r.last.Data; len(data) > 0; {
		e := parse(data)
		if e == nil {
			r.Last.Number--
			r.Batches, r.Torn = r.Batches[:len(r.Batches)-1], true
			return Write{}, false
		}
		data = data[len(e):]
	}
	return r.last, true
}

// findCommit returns the first valid commit in data that is later than after, and where it ends.
func findCommit(data []byte, after Mark) (commit Entry, end int) {
	epoch := after.Key()[:commitKeySize-8]
	for at := 0; at+headerSize < len(data); at++ {
		i := bytes.Index(data[at+headerSize:], epoch)
		if i < 0 {
			break
		}
		at += i
		if e := parse(data[at:]); e != nil && len(e.Key()) == commitKeySize && number(e) > after.Number {
			return e, at + len(e)
		}
	}
	return nil, 0
}

func number(commit Entry) uint64 { return binary.BigEndian.Uint64(commit.Key()[commitKeySize-8:]) }
