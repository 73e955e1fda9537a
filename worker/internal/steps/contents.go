package steps

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strconv"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

// Digest returns Input.digest for a child that is started with this task.
func Digest(t *pb.EnqueueTask) uint64 {
	h := sha256.New()
	h.Write(append([]byte(t.GetFunction()), 0))
	h.Write(t.GetPayload())
	return binary.BigEndian.Uint64(h.Sum(nil))
}

// contents knows what the children were started with, so that no call gets the result of another's content. The
// run's mutex guards it.
type contents struct {
	// digests has those of the children, by name. 0: unknown.
	digests map[string]uint64
	// displaced has, by digest, a child whose name a call of this pass has used with other content.
	displaced map[uint64]string
	// moved has, by digest, a name with which a call of this pass has used that content, and whose child lacked it.
	moved map[uint64]string
	// manual has the children that only an answer ends.
	manual map[string]bool
	// omitted has those whose results the task does not get.
	omitted map[string]bool
	// ended has those that had finished when this pass joined them, as after a retry. Their outcomes come soon.
	ended map[string]bool
}

func newContents() contents {
	return contents{
		digests: map[string]uint64{}, displaced: map[uint64]string{}, moved: map[uint64]string{}, manual: map[string]bool{},
		omitted: map[string]bool{}, ended: map[string]bool{},
	}
}

func (cs *contents) noteOptions(c *pb.Child) {
	if c.GetTask().GetManual() {
		cs.manual[c.GetName()] = true
	}
	if c.GetOmitResult() {
		cs.omitted[c.GetName()] = true
	}
}

// checkContent returns an error if a single call completes the proof of a swap: the content of a child has come under
// another name, and its name with other content. One half alone is what a payload with today's date does.
func (r *Run) checkContent(name string, digest uint64) error {
	cs := &r.contents
	own := cs.digests[name]
	_, exists := r.saved[name]
	if own == digest || exists && own == 0 {
		return nil
	}
	if child := cs.displaced[digest]; child != "" {
		return swapError(name, child, name)
	}
	if other := cs.moved[own]; other != "" && other != name {
		return swapError(name, name, other)
	}
	cs.moved[digest] = name
	if exists {
		cs.displaced[own] = name
		r.warnOfContent(name)
	}
	return nil
}

// swapError is the error of the call name, if the content of a child has come under another name.
func swapError(name, child, other string) error {
	return Misuse(name, reason.ChildrenReordered, fmt.Sprintf("the function and payload of the child %.128q have moved "+
		"to %.128q, and its name stands for another item: sort the items, or compute them in a step", child, other))
}

func (r *Run) warnOfContent(name string) {
	r.host.Warn(Warning{Name: name, Message: "a child was started with another function or payload, and keeps those: " +
		"harmless if a deploy has changed the argument's type, as by a new field; " +
		"otherwise compute values that change in a step"})
}

// list is the items of a StartAll.
type list struct {
	name    string
	items   []*pb.Child
	digests []uint64 // of the items
	has     map[uint64]bool
}

func newList(name string, items []*pb.Child) *list {
	l := &list{name: name, items: items, digests: make([]uint64, len(items)), has: make(map[uint64]bool, len(items))}
	for i, item := range items {
		l.digests[i] = Digest(item.GetTask())
		l.has[l.digests[i]] = true
	}
	return l
}

func (l *list) nameAt(index int) string { return l.name + "/" + strconv.Itoa(index) }

// match gives each item the child that has its content, or else a name, and returns the names.
func (r *Run) match(l *list) []string {
	candidates := make([]string, len(l.items))
	for i := range l.items {
		candidates[i] = l.nameAt(i)
	}
	for name := l.nameAt(len(candidates)); r.saved[name].child != nil && !r.used[name]; name = l.nameAt(len(candidates)) {
		candidates = append(candidates, name) // the list was longer
	}
	names, reordered := r.matchContents(l, candidates)
	next := 0
	for i, item := range l.items {
		switch {
		case names[i] != "":
		case reordered:
			names[i], next = r.freeName(l, next)
		default:
			names[i] = candidates[i]
			if r.contents.digests[names[i]] != 0 {
				r.warnOfContent(names[i])
			}
		}
		item.Name = names[i]
		r.contents.noteOptions(item)
	}
	return names
}

// matchContents returns for each item the candidate that has its content, or "". The first candidates are the items'
// own names. reordered means that the other items can't keep those.
func (r *Run) matchContents(l *list, candidates []string) (names []string, reordered bool) {
	names = make([]string, len(l.items))
	others := map[uint64][]string{}
	for i, name := range candidates {
		switch digest := r.contents.digests[name]; {
		case i < len(names) && (digest == l.digests[i] || digest == 0 && r.saved[name].child != nil):
			names[i] = name
		case l.has[digest]:
			others[digest] = append(others[digest], name)
			reordered = reordered || i < len(names)
		}
	}
	for i, digest := range l.digests {
		if same := others[digest]; names[i] == "" && len(same) > 0 {
			names[i], others[digest] = same[0], same[1:]
			reordered = true
		}
	}
	return names, reordered
}

// freeName returns the first name of the list from an index on that nothing has, and the index after it.
func (r *Run) freeName(l *list, from int) (name string, next int) {
	for index := from; ; index++ {
		name := l.nameAt(index)
		if _, taken := r.saved[name]; !taken && !r.used[name] {
			return name, index + 1
		}
	}
}

func (r *Run) missing(l *list) (items []*pb.Child) {
	for _, item := range l.items {
		if r.saved[item.GetName()].child == nil {
			items = append(items, item)
		}
	}
	return items
}

// matchAgain is called when the items are started. The answers may show that a name had a child already, if the
// balancer has crashed between that child's write and its parent's.
func (r *Run) matchAgain(l *list) error {
	candidates := make([]string, len(l.items))
	for i, item := range l.items {
		candidates[i] = item.GetName()
	}
	names, reordered := r.matchContents(l, candidates)
	for i, name := range names {
		if name == "" && reordered {
			return Misuse(l.name, reason.ChildrenReordered, fmt.Sprintf("the items have come in another order, and the child "+
				"%.128q turned out to exist with another one: sort the items, or compute them in a step", candidates[i]))
		}
	}
	for i, name := range names {
		if name == "" {
			r.warnOfContent(candidates[i])
		} else if name != candidates[i] {
			l.items[i] = &pb.Child{Name: name} // its save may still be in a frame
		}
	}
	return nil
}
