package output

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"reparto/internal/core/task"
)

// MaxItem is the largest Body of an Item, in bytes.
const MaxItem = 16 << 10

// Kind is what an Item holds. The numbers are stored and sent: never reuse one.
type Kind uint8

const (
	// Mark has no content. It says that the attempt had all numbers up to its own, so that a reader
	// can count those that it did not get.
	Mark Kind = iota
	// Data is a partial result.
	Data
	// Log is a line of text.
	Log
	// Progress is a percentage with a message; see NewProgress.
	Progress
)

// Kinds is a set of kinds.
type Kinds uint8

// With returns the set with k added.
func (s Kinds) With(k Kind) Kinds { return s | 1<<k }

// Has reports whether the set has k.
func (s Kinds) Has(k Kind) bool { return s&(1<<k) != 0 }

// Position names an item of a task. The zero Position is before all items, and one with Number 0
// before those of its attempt.
type Position struct {
	Attempt int32
	Number  uint64
}

// Compare returns -1, 0 or 1 if p is before, at or after o.
func (p Position) Compare(o Position) int {
	return cmp.Or(cmp.Compare(p.Attempt, o.Attempt), cmp.Compare(p.Number, o.Number))
}

// Before reports whether p is before o.
func (p Position) Before(o Position) bool { return p.Compare(o) < 0 }

func later(p, o Position) Position {
	if p.Before(o) {
		return o
	}
	return p
}

// String returns "ATTEMPT:NUMBER", or "" for the zero Position.
func (p Position) String() string {
	if p == (Position{}) {
		return ""
	}
	return strconv.Itoa(int(p.Attempt)) + ":" + strconv.FormatUint(p.Number, 10)
}

// ParsePosition reads the result of Position.String.
func ParsePosition(text string) (Position, error) {
	if text == "" {
		return Position{}, nil
	}
	before, after, _ := strings.Cut(text, ":")
	attempt, err := strconv.ParseUint(before, 10, 31)
	number, err2 := strconv.ParseUint(after, 10, 64)
	if err != nil || err2 != nil || attempt == 0 {
		return Position{}, errors.New(`want ATTEMPT:NUMBER, such as "1:17"`)
	}
	return Position{int32(attempt), number}, nil
}

// Item is one item of a task's output. Its Body must not be modified.
type Item struct {
	Position
	Kind Kind
	// Begins says that it is the first item of one call of Step's function. It is never set without Step.
	Begins bool
	// Step is the step of the handler that has sent it, or empty. Only Data has one.
	Step string
	Body []byte
}

// SetStep sets the step of an item of data, as a worker or a peer has named it. It ignores a name that no step
// can have. The item does not keep name in memory.
func (it *Item) SetStep(name string, begins bool) {
	if it.Kind == Data && name != "" && len(name) <= task.MaxStepName && utf8.ValidString(name) {
		it.Step, it.Begins = strings.Clone(name), begins
	}
}

// percentBytes is the size of the percentage that begins the Body of a Progress.
const percentBytes = 8

// NewProgress returns an item of the kind Progress, without a position.
func NewProgress(percent float64, message string) Item {
	body := binary.LittleEndian.AppendUint64(make([]byte, 0, percentBytes+len(message)), math.Float64bits(percent))
	return Item{Kind: Progress, Body: append(body, message...)}
}

// Progress returns the arguments of NewProgress.
func (it *Item) Progress() (percent float64, message string) {
	if len(it.Body) < percentBytes {
		return 0, ""
	}
	if p := math.Float64frombits(binary.LittleEndian.Uint64(it.Body)); p > 0 { // not NaN, whatever a peer has sent
		percent = min(p, 100)
	}
	return percent, string(it.Body[percentBytes:])
}

// The bytes that an item takes beside its Body and Step: in a note, at most, and in memory.
const (
	storedOverhead = 4
	memoryOverhead = 64
)

func (it *Item) storedBytes() int { return len(it.Body) + storedOverhead }

func (it *Item) memoryBytes() int { return len(it.Body) + len(it.Step) + memoryOverhead }

// MemoryBytes returns the memory that items take.
func MemoryBytes(items []Item) (n int) {
	for i := range items {
		n += items[i].memoryBytes()
	}
	return n
}
