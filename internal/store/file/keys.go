package file

import (
	"encoding/binary"
	"fmt"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
)

// Keys, by their prefix:
//
//	u/<id>               an unfinished task: its record
//	c/<id>               the same for a cold task, followed by its mark
//	q/<shelf><at><seq><id>, t/<wake><seq><id>
//	                     the indexes of cold tasks; the values are empty
//	n/<shelf>            their count, their bytes and their highest <seq>
//	d/<state>/<id>       a finished task: its record
//	o/<id>               its result, if larger than resultInline
//	m/<id>/<number>      the message of one of its attempts, if larger than
//	                     record.MessageInline, or its stack; see record.Text.Key
//	a/<id>/<name>        a note of any task; see task.Note
//	g/<dependency>/<id>  a task that names a dependency; the value is task.Edge.Index
//	j                    the key of the next note whose edge the indexer must add, or indexedAll
//	k                    the same while j is absent; see relinkSome
//	p/<id>               payload and metadata of any task; written even if
//	                     both are empty, because checkID relies on it
//	r/<forget-at>/<id>   the retention index; the value is the task's state
//	x/<hash>             the id of the task that holds a task.Task.UniqueHash
//	f/<function>         a paused function: a setting of task.PausedFunction
//	s/<kind>/<name>      a setting of any other kind: its body
//	b/<segment>          a segment's valid and used bytes; all three have 8 bytes.
//	                     Values in p/ and o/ may refer to one; see segments
//	i                    the key of the next record that the indexer must add, or indexedAll
//	h                    the same for the groups W, L and O, or noGroups
//	z                    reserved: 0.12.0 and 0.13.0 have written it
//	v                    the format of the database
//	e                    the epoch of the commits; see segment.Mark
//	w                    the number of the last commit
//
// <state> and <kind> are one byte each. <forget-at> is 8 bytes, in nanoseconds since
// 1970, and <number> 4 bytes; both are big-endian. An id is in u/, in c/, or under one
// state in d/, never in two of them.
//
// The indexes of package listing have keys that end with a position; see task.ListOrder.Position:
//
//	U                    unfinished tasks by enqueue
//	W<state><order><length><function>
//	                     those of a state and a function
//	L<length><key>       those of a key, by enqueue
//	O<length><owner>     those of an owner, by enqueue
//	E, D                 finished tasks by enqueue, and by finish
//	S<state><order>      those of a state other than SUCCEEDED
//	F<length><function>  those of a function, by enqueue
//	K<length><key>       those of a key, by enqueue
//	M, N                 unfinished and finished manual tasks, by enqueue
//
// The value of a finished task is its state and, in an order by enqueue, the time of its finish.
const (
	unfinishedPrefix = "u/"
	coldPrefix       = "c/"
	queuePrefix      = "q/"
	wakePrefix       = "t/"
	countPrefix      = "n/"
	finishedPrefix   = "d/"
	indexedKey       = "i"
	groupedKey       = "h"
	resultPrefix     = "o/"
	messagePrefix    = "m/"
	notePrefix       = "a/"
	edgePrefix       = "g/"
	unlinkedKey      = "j"
	uncheckedKey     = "k"
	contentPrefix    = "p/"
	pausedPrefix     = "f/"
	settingPrefix    = "s/"
	forgetPrefix     = "r/"
	segmentPrefix    = "b/"
	uniquePrefix     = "x/"
	versionKey       = "v"
	epochKey         = "e"
	numberKey        = "w"
)

// finishedStates are the states in d/.
var finishedStates = [...]task.State{task.Succeeded, task.Failed, task.Cancelled, task.Expired}

// resultInline is the maximum size, in bytes, of a result that is stored within its
// record. A listing must read past it.
const resultInline = 512

func appendMessageKey(b []byte, id string, number int) []byte {
	b = append(appendKey(b, messagePrefix, id), '/')
	return binary.BigEndian.AppendUint32(b, uint32(number))
}

// messageRange returns the key range of all messages of a task.
func messageRange(id string) (from, to []byte) {
	return []byte(messagePrefix + id + "/"), []byte(messagePrefix + id + "0") // '0' follows '/'
}

func appendKey(b []byte, prefix, id string) []byte {
	return append(append(b, prefix...), id...)
}

func appendSettingKey(b []byte, kind task.SettingKind, name string) []byte {
	if kind == task.PausedFunction {
		return appendKey(b, pausedPrefix, name)
	}
	b = append(append(b, settingPrefix...), byte(kind), '/')
	return append(b, name...)
}

func appendFinishedKey(b []byte, s task.State, id string) []byte {
	return append(append(b, 'd', '/', byte(s), '/'), id...)
}

func appendForgetKey(b []byte, at time.Time, id string) []byte {
	b = append(b, forgetPrefix...)
	b = binary.BigEndian.AppendUint64(b, uint64(max(record.Nanos(at), 0)))
	return append(append(b, '/'), id...)
}

// forgetKeyHead is the length of a key in r/ before the id.
const forgetKeyHead = len(forgetPrefix) + 8 + 1

// after returns the first key after all keys with this prefix.
func after(prefix string) []byte {
	b := []byte(prefix)
	b[len(b)-1]++
	return b
}

// forgetBound returns the first key of the retention index after a time.
func forgetBound(at time.Time) []byte {
	b := appendForgetKey(nil, at, "")
	b[len(b)-1]++
	return b
}

// forgetEntry parses an entry of the retention index.
func forgetEntry(key, value []byte) (task.Record, error) {
	if len(key) <= forgetKeyHead || len(value) != 1 {
		return task.Record{}, fmt.Errorf("an entry of the retention index is %x=%x: %w", key, value, errDamaged)
	}
	at := binary.BigEndian.Uint64(key[len(forgetPrefix):])
	return task.Record{
		Task:     task.Task{ID: string(key[forgetKeyHead:])},
		State:    task.State(value[0]),
		ForgetAt: time.Unix(0, int64(at)),
	}, nil
}

// endOfPrefix returns the first key after all that begin with the same byte as this one, or nil if
// there is none. Each state and order in W is a prefix of its own: a table with the newest keys of two
// would overlap all keys of one, and each compaction would write these again.
func endOfPrefix(key []byte) []byte {
	if len(key) == 0 || key[0] == 0xff {
		return nil
	}
	if key[0] == 'W' {
		var head [stateHead]byte
		if copy(head[:], key); head[stateHead-1] < byte(task.ByEnqueued) {
			return after(string(head[:]))
		}
		if head[1] < byte(task.Running) {
			return after(string(head[:2]))
		}
	}
	return []byte{key[0] + 1}
}
