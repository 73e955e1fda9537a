package journal

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"time"
)

// A record is what one save or result appends to the journal; see JOURNAL in worker.proto. Records are stored, so a
// change of this format needs a new version, and the old one must stay readable. Numbers are unsigned varints.
//
//	record  = "G" 0x02 first item...
//	item    = op call rest
//	call    = the 8 bytes of an ID, big-endian
//	rest    = for opCalled and opReceived: marks count call...     the steps around the call
//	          for opFailed: flags mode cancel age marks took then size error
//	              and with flagPostponed: size postponed
//	              and with flagTrail: count (call content differed)...     content has 8 bytes; differed is 0 or 1
//	              and with flagNext: pause sleep
//	          otherwise nothing
//
// first is how many items precede the record, so that one which is sent twice changes nothing. A record whose first
// is 0 begins the journal. flags has the constants below; took and pause are in milliseconds; then is a
// call; marks is how many opBegun precede the event or the failure. error is a JSON object, which may begin with the
// fields of a Note: a worker of 0.5.0 ignores those, where a new flag would make it ignore the journal. Only 0.5.0
// writes postponed and a trail.
type record struct {
	first int
	items []item
}

// Records of the first version lack marks, and are read as if these were 0.
const header, firstHeader = "G\x02", "G\x01"

// maxCount is above any number of items, marks or sleeps.
const maxCount = 1 << 30

type op byte

const (
	opCalled    op = 1 // the handler has made the call
	opReceived  op = 2 // the handler has received its outcome
	opVoided    op = 3 // an earlier opReceived no longer holds
	opFailed    op = 4 // the outcome is this failure; it replaces an earlier one
	opForgotten op = 5 // an earlier opFailed no longer holds
	opBegun     op = 6 // a call begins something; it has the digest of a name in place of the call
)

const (
	flagActed     = 1 << 0
	flagPanicked  = 1 << 1
	flagRehearsed = 1 << 2
	flagPostponed = 1 << 3
	flagTrail     = 1 << 4
	flagTimeout   = 1 << 5
	flagNext      = 1 << 6
)

type item struct {
	op      op
	call    ID
	inside  []ID
	failure *Failure
	// marks is how many precede an event.
	marks int
}

func (r record) encode() []byte {
	b := binary.AppendUvarint([]byte(header), uint64(r.first))
	for _, it := range r.items {
		b = appendID(append(b, byte(it.op)), it.call)
		switch it.op {
		case opCalled, opReceived:
			b = binary.AppendUvarint(b, uint64(it.marks))
			b = binary.AppendUvarint(b, uint64(len(it.inside)))
			for _, id := range it.inside {
				b = appendID(b, id)
			}
		case opFailed:
			b = appendFailure(b, it.failure)
		case opVoided, opForgotten, opBegun:
		}
	}
	return b
}

func appendID(b []byte, id ID) []byte { return binary.BigEndian.AppendUint64(b, uint64(id)) }

func appendFailure(b []byte, f *Failure) []byte {
	var flags byte
	if f.Acted {
		flags |= flagActed
	}
	if f.Panicked {
		flags |= flagPanicked
	}
	if f.Rehearsed {
		flags |= flagRehearsed
	}
	if f.WaitTimeout {
		flags |= flagTimeout
	}
	if f.Next != nil {
		flags |= flagNext
	}
	b = append(b, flags, byte(f.Mode), byte(f.Cancel), byte(f.Age))
	b = binary.AppendUvarint(b, uint64(f.marks))
	b = binary.AppendUvarint(b, uint64(f.Took.Milliseconds()))
	b = appendID(b, f.Then)
	b = appendSized(b, f.Note.join(f.Error))
	if f.Next != nil {
		b = binary.AppendUvarint(b, uint64(f.Next.Pause.Milliseconds()))
		b = binary.AppendUvarint(b, uint64(f.Next.Sleep))
	}
	return b
}

// opening returns the beginning of a JSON object that has the note and further fields.
func (n Note) opening() []byte {
	object, _ := json.Marshal(n) // it has nothing that JSON refuses
	object[len(object)-1] = ','
	return object
}

func (n Note) join(savedError []byte) []byte {
	if n.Name == "" {
		return savedError
	}
	return append(n.opening(), savedError[1:]...)
}

func splitNote(joined []byte) (n Note, savedError []byte) {
	if json.Unmarshal(joined, &n) != nil || !bytes.HasPrefix(joined, n.opening()) {
		return Note{}, joined
	}
	return n, append([]byte("{"), joined[len(n.opening()):]...)
}

func appendSized(b, content []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(content))), content...)
}

func decode(b []byte) (_ record, ok bool) {
	hasMarks := bytes.HasPrefix(b, []byte(header))
	if !hasMarks && !bytes.HasPrefix(b, []byte(firstHeader)) {
		return record{}, false
	}
	in := reader{rest: b[len(header):], hasMarks: hasMarks}
	r := record{first: in.number(maxCount)}
	for len(in.rest) > 0 {
		r.items = append(r.items, in.item())
	}
	return r, !in.broken
}

// reader returns zero values once it is broken.
type reader struct {
	rest     []byte
	broken   bool
	hasMarks bool
}

func (in *reader) marks() int {
	if !in.hasMarks {
		return 0
	}
	return in.number(maxCount)
}

func (in *reader) fail() { in.rest, in.broken = nil, true }

func (in *reader) bytes(n int) []byte {
	if n > len(in.rest) {
		in.fail()
		return make([]byte, n)
	}
	taken := in.rest[:n:n]
	in.rest = in.rest[n:]
	return taken
}

func (in *reader) number(most int) int { return int(in.wide(int64(most))) }

func (in *reader) duration(most time.Duration) time.Duration {
	return time.Duration(in.wide(most.Milliseconds())) * time.Millisecond
}

func (in *reader) wide(most int64) int64 {
	n, size := binary.Uvarint(in.rest)
	if size <= 0 || n > uint64(most) {
		in.fail()
		return 0
	}
	in.rest = in.rest[size:]
	return int64(n)
}

func (in *reader) sized() []byte { return in.bytes(in.number(len(in.rest))) }

func (in *reader) id() ID { return ID(binary.BigEndian.Uint64(in.bytes(8))) }

func (in *reader) item() item {
	it := item{op: op(in.number(int(opBegun))), call: in.id()}
	switch it.op {
	case opCalled, opReceived:
		it.marks = in.marks()
		for range in.number(len(in.rest) / 8) {
			it.inside = append(it.inside, in.id())
		}
	case opFailed:
		it.failure = in.failure()
	case opVoided, opForgotten, opBegun:
	default:
		in.fail()
	}
	return it
}

func (in *reader) failure() *Failure {
	flags := in.number(flagActed | flagPanicked | flagRehearsed | flagPostponed | flagTrail | flagTimeout | flagNext)
	f := &Failure{Acted: flags&flagActed != 0, Panicked: flags&flagPanicked != 0, Rehearsed: flags&flagRehearsed != 0}
	f.WaitTimeout = flags&flagTimeout != 0
	f.Mode = Mode(in.number(int(RunAgain)))
	f.Cancel = Cancel(in.number(int(TimedOut)))
	f.Age = Age(in.number(int(Behind)))
	f.marks = in.marks()
	f.Took = in.duration(LongestTook)
	f.Then = in.id()
	f.Note, f.Error = splitNote(in.sized())
	if flags&flagPostponed != 0 {
		in.sized()
	}
	if flags&flagTrail != 0 {
		for range in.number(len(in.rest)) {
			in.bytes(8 + 8 + 1)
		}
	}
	if flags&flagNext != 0 {
		f.Next = &NextTry{Pause: in.duration(LongestPause), Sleep: in.number(maxCount)}
	}
	return f
}
