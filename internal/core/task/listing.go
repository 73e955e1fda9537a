package task

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"time"
)

// ListOrder is the order of a listing. All orders descend, and the ID decides between equal times.
type ListOrder uint8

// The orders of a listing. The numbers are those of the contract.
const (
	ByID ListOrder = iota
	ByEnqueued
	ByFinished // selects only finished tasks
)

// ErrUnindexed means that a store can't list tasks by time yet.
var ErrUnindexed = errors.New("the store has no index by time yet")

// Position returns the place of a task in the order, as a string that sorts like it: the ID, after
// 8 bytes for the time if the order has one.
func (o ListOrder) Position(r *Record) string {
	if o == ByID {
		return r.ID
	}
	return TimePosition(o.Time(r), r.ID)
}

// Time returns the time by which a task is ordered, as ListTime does; 0 for ByID.
func (o ListOrder) Time(r *Record) int64 {
	switch o {
	case ByEnqueued:
		return ListTime(r.Enqueued)
	case ByFinished:
		return ListTime(r.Finished)
	default:
		return 0
	}
}

// ListTime returns t in nanoseconds since 1970. Earlier times give 0, and those after 2261 the maximum.
func ListTime(t time.Time) int64 {
	switch s := t.Unix(); {
	case s < 0:
		return 0
	case s >= math.MaxInt64/int64(time.Second):
		return math.MaxInt64
	}
	return t.UnixNano()
}

// PositionTimeSize is the length of the time in a position, in bytes.
const PositionTimeSize = 8

// TimePosition returns a position in an order by time.
func TimePosition(nanos int64, id string) string {
	var b [PositionTimeSize]byte
	binary.BigEndian.PutUint64(b[:], uint64(nanos))
	return string(b[:]) + id
}

// SplitPosition is the reverse of TimePosition. ok is false if position is not one of its results.
func SplitPosition(position string) (nanos int64, id string, ok bool) {
	if len(position) < PositionTimeSize {
		return 0, "", false
	}
	nanos = int64(binary.BigEndian.Uint64([]byte(position[:PositionTimeSize])))
	return nanos, position[PositionTimeSize:], nanos >= 0
}

// States is a set of states.
type States uint8

// The sets that listings ask for.
const (
	UnfinishedStates States = 1<<Scheduled | 1<<Queued | 1<<Running
	RetryableStates  States = 1<<Failed | 1<<Cancelled | 1<<Expired
	FinishedStates          = 1<<Succeeded | RetryableStates
)

// Has reports whether the set contains a state.
func (set States) Has(s State) bool { return set&(1<<s) != 0 }

// States returns the states of the tasks that the query can select.
func (q *Query) States() States {
	set := UnfinishedStates | FinishedStates
	if q.Order == ByFinished {
		set = FinishedStates
	}
	if q.Among != 0 {
		set &= q.Among
	}
	if q.State != None {
		set &= 1 << q.State
	}
	return set
}

// lapsed reports whether the retention of a task has ended by Query.KeptAt.
func (q *Query) lapsed(r *Record) bool {
	return !q.KeptAt.IsZero() && r.State.Terminal() && !r.ForgetAt.IsZero() && !r.ForgetAt.After(q.KeptAt)
}

// PreviewBytes is the largest size of a Preview.
const PreviewBytes = 128

// Preview returns a copy of the beginning of a payload, for a listing.
func Preview(payload []byte) []byte { return bytes.Clone(payload[:min(len(payload), PreviewBytes)]) }
