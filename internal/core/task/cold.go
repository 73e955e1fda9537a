package task

import (
	"cmp"
	"errors"
	"strings"
)

// Content is the part of a task that never changes.
type Content struct {
	ID       string
	Payload  []byte
	Metadata map[string]string
}

// Bytes returns the size of the payload and the metadata.
func (c *Content) Bytes() int { return len(c.Payload) + MetadataBytes(c.Metadata) }

// Cold is the index entry of a cold task: one that is QUEUED or SCHEDULED, and that its balancer
// need not have in memory. A store finds it by its ID like any other, by its place on its Shelf,
// and by Wake. All other unfinished tasks are warm.
type Cold struct {
	Shelf Shelf
	// At orders the queued tasks of a Shelf. It is 0 for a SCHEDULED task.
	At int64
	// Wake is when the task is due or expires, in nanoseconds since 1970 by the wall clock.
	Wake int64
	// Bytes is what the task counts against limits; see Task.Bytes.
	Bytes int
}

// Shelf names cold tasks that are counted together: the end of one queue or line, or the delayed
// tasks of a function and an owner. These have neither Key nor Priority.
type Shelf struct {
	Function, Owner, Key string
	Priority             int
}

// LinePriority is the Shelf.Priority of the end of a line, whose tasks are SCHEDULED and have any
// priorities.
const LinePriority = Idle + 1

// OfLine reports whether the shelf holds tasks that wait behind others under StrictOrder.
func (s Shelf) OfLine() bool { return s.Priority == LinePriority }

// Delayed reports whether the shelf holds SCHEDULED tasks, which are found only by Cold.Wake.
func (s Shelf) Delayed() bool { return s.Priority == 0 }

// Clone returns a name that shares no memory with a task or its frame.
func (s Shelf) Clone() Shelf {
	return Shelf{strings.Clone(s.Function), strings.Clone(s.Owner), strings.Clone(s.Key), s.Priority}
}

// ShelfCount describes the tasks on a Shelf. It is exact unless the store has lost writes, and
// never too low.
type ShelfCount struct {
	Shelf        Shelf
	Tasks, Bytes int
	// LastSeq is at least the highest Record.Seq among them.
	LastSeq uint64
}

// Place is a position in an index of cold tasks. The zero Place is before all tasks.
type Place struct {
	At  int64 // Cold.At or Cold.Wake, by the index; not negative
	Seq uint64
	ID  string
}

// Compare orders places by their fields in turn.
func (p Place) Compare(o Place) int {
	return cmp.Or(cmp.Compare(p.At, o.At), cmp.Compare(p.Seq, o.Seq), strings.Compare(p.ID, o.ID))
}

// ColdRecord is a cold task without its payload and metadata, and its index entry.
type ColdRecord struct {
	Record
	Cold Cold
	// Cut says that the range ends with this task because of its size; see ColdQuery.RangeBytes.
	Cut bool
}

// OnShelf returns the task's place among those of its Shelf.
func (r *ColdRecord) OnShelf() Place { return Place{r.Cold.At, r.Seq, r.ID} }

// ByWake returns the task's place among all cold tasks.
func (r *ColdRecord) ByWake() Place { return Place{r.Cold.Wake, r.Seq, r.ID} }

// ColdRange selects the first Limit tasks that are not before From.
type ColdRange struct {
	From  Place
	Limit int
}

// ShelfRange selects tasks of a Shelf that is not Delayed.
type ShelfRange struct {
	Shelf Shelf
	ColdRange
}

// ColdQuery selects cold tasks in three ways at once. Each may be empty.
type ColdQuery struct {
	Shelves []ShelfRange
	ByWake  ColdRange
	IDs     []string
}

// Tasks returns how many tasks the query asks for.
func (q *ColdQuery) Tasks() int {
	n := q.ByWake.Limit + len(q.IDs)
	for i := range q.Shelves {
		n += q.Shelves[i].Limit
	}
	return n
}

// RangeBytes returns the size of attempts with which a range is Cut, though not at its first task.
func (q *ColdQuery) RangeBytes() int { return PageBytes / (len(q.Shelves) + 1) }

// CutAt ends a range with the task at which it reaches a size. Pass each task in turn, with its index
// and the bytes that are left; CutAt returns those that are left afterwards.
func (r *ColdRecord) CutAt(index, left int) int {
	left -= r.FailureBytes()
	r.Cut = index > 0 && left <= 0
	return left
}

// ColdPages answers a ColdQuery. The tasks of each range are in the order of their places, and
// fewer than its Limit only if no more follow or the last is Cut.
type ColdPages struct {
	Shelves [][]ColdRecord // one page for each of ColdQuery.Shelves
	ByWake  []ColdRecord
	ByID    []ColdRecord // in any order
}

// Forgets reports whether a change with Forget deletes a task that is cold and has this Seq. A
// balancer can't see that the ID of a cold task is in use, so only the removal of that very task does.
func (c *Change) Forgets(coldSeq uint64) bool { return c.Unfinished && c.Seq == coldSeq }

func (c *Change) checkCold() error {
	want := Queued
	if c.Cold.Shelf.Delayed() || c.Cold.Shelf.OfLine() {
		want = Scheduled
	}
	if c.Record == nil || c.Record.State != want || c.Cold.At < 0 || c.Cold.Wake < 0 {
		return errors.New("the index entry of a cold task does not fit its record")
	}
	return nil
}

// NewSeqs returns the Seq of each New task among the changes, for Change.Seq.
func NewSeqs(changes []Change) map[string]uint64 {
	seqs := map[string]uint64{}
	for i := range changes {
		if c := &changes[i]; c.New {
			seqs[c.Record.ID] = c.Record.Seq
		}
	}
	return seqs
}
