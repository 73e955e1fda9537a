package measure

import (
	"container/list"
	"fmt"
	"slices"
	"strings"
	"time"

	"reparto/internal/text/clip"
)

const (
	// ErrorsLast is for how long an ErrorGroup is listed after its latest error.
	ErrorsLast = time.Hour
	// maxErrorText is how many bytes are kept of each text of an Error.
	maxErrorText = 256
	// groupBytes is the memory of a group beside its texts, with its share of the tables.
	groupBytes = 496
)

// Error describes one error. Those with the same Outcome, Reason and Type form a group.
type Error struct {
	Outcome           CallOutcome
	Reason, Type      string
	Message, WorkerID string
	TaskID            string // may be empty
}

// ErrorGroup counts similar errors.
type ErrorGroup struct {
	Latest      Error
	Count       int64
	First, Last time.Time
}

// Subject is what errors are listed for: a function, or a function at one worker.
type Subject struct{ Function, WorkerID string }

// Errors keeps a few groups of recent errors for each subject, within a number of bytes for all. Where there is no
// room, the group that has had no error for longest goes.
type Errors struct {
	perSubject, maxBytes int

	bySubject map[Subject][]*keptGroup // the latest first; never empty
	byAge     list.List                // all *keptGroup, the latest first
	bytes     int                      // the sum of their sizes
}

type keptGroup struct {
	ErrorGroup
	subject Subject
	place   *list.Element // in byAge
}

func (g *keptGroup) size() int {
	e := &g.Latest
	return groupBytes + len(g.subject.Function) + len(g.subject.WorkerID) +
		len(e.Reason) + len(e.Type) + len(e.Message) + len(e.WorkerID) + len(e.TaskID)
}

// NewErrors returns a table that keeps up to perSubject groups for each subject. It has no room before SetMaxBytes.
func NewErrors(perSubject int) *Errors {
	return &Errors{perSubject: perSubject, bySubject: map[Subject][]*keptGroup{}}
}

// SetMaxBytes limits the memory of all groups.
func (t *Errors) SetMaxBytes(most int) {
	t.maxBytes = most
	for t.bytes > most {
		t.remove(t.oldest())
	}
}

// Bytes returns the memory that the groups take.
func (t *Errors) Bytes() int { return t.bytes }

// Add counts an error. It copies the texts that it keeps, so these may be parts of a large message.
func (t *Errors) Add(now time.Time, of Subject, e Error) {
	e.Reason = clip.Head(e.Reason, maxErrorText)
	e.Type = clip.Head(e.Type, maxErrorText)
	e.Message = clip.Head(e.Message, maxErrorText)
	g := t.find(now, of, &e)
	if g == nil {
		g = t.begin(now, of, &e)
	}
	t.bytes -= g.size()
	if g.Latest.Message != e.Message {
		g.Latest.Message = strings.Clone(e.Message)
	}
	if g.Latest.WorkerID != e.WorkerID {
		g.Latest.WorkerID = strings.Clone(e.WorkerID)
	}
	g.Latest.TaskID = strings.Clone(e.TaskID)
	t.bytes += g.size()
	t.count(now, g)
	t.trim(now)
}

// Repeat counts an error without its message, if its group has had one in the same second. Otherwise it returns false,
// and the caller must use Add. That saves formatting a message for each of very many errors.
func (t *Errors) Repeat(now time.Time, of Subject, e Error) bool {
	g := t.find(now, of, &e)
	if g == nil || g.Last.Unix() != now.Unix() {
		return false
	}
	t.count(now, g)
	return true
}

func (g *keptGroup) isOld(now time.Time) bool { return now.Sub(g.Last) >= ErrorsLast }

// find returns the group of an error, or nil.
func (t *Errors) find(now time.Time, of Subject, e *Error) *keptGroup {
	for _, g := range t.bySubject[of] {
		similar := g.Latest.Outcome == e.Outcome && g.Latest.Reason == e.Reason && g.Latest.Type == e.Type
		if similar && !g.isOld(now) {
			return g
		}
	}
	return nil
}

// begin adds an empty group for an error.
func (t *Errors) begin(now time.Time, of Subject, e *Error) *keptGroup {
	if groups := t.bySubject[of]; len(groups) == t.perSubject {
		t.remove(groups[len(groups)-1])
	}
	g := &keptGroup{subject: of}
	g.First = now
	g.Latest = Error{Outcome: e.Outcome, Reason: strings.Clone(e.Reason), Type: strings.Clone(e.Type)}
	g.place = t.byAge.PushFront(g)
	t.bySubject[of] = append(t.bySubject[of], g)
	t.bytes += g.size()
	return g
}

// count counts an error of g, which becomes the latest group.
func (t *Errors) count(now time.Time, g *keptGroup) {
	g.Count++
	g.Last = now
	t.byAge.MoveToFront(g.place)
	groups := t.bySubject[g.subject]
	copy(groups[1:], groups[:slices.Index(groups, g)])
	groups[0] = g
}

// trim removes the groups that are old, or for which there is no room.
func (t *Errors) trim(now time.Time) {
	for t.bytes > t.maxBytes || t.byAge.Len() > 0 && t.oldest().isOld(now) {
		t.remove(t.oldest())
	}
}

// oldest returns the group that has had no error for longest. There must be one.
func (t *Errors) oldest() *keptGroup {
	g, _ := t.byAge.Back().Value.(*keptGroup)
	return g
}

func (t *Errors) remove(g *keptGroup) {
	t.byAge.Remove(g.place)
	t.bytes -= g.size()
	rest := slices.DeleteFunc(t.bySubject[g.subject], func(other *keptGroup) bool { return other == g })
	if len(rest) == 0 {
		delete(t.bySubject, g.subject)
	} else {
		t.bySubject[g.subject] = rest
	}
}

// Forget removes the groups of a subject.
func (t *Errors) Forget(of Subject) {
	for len(t.bySubject[of]) > 0 {
		t.remove(t.bySubject[of][0])
	}
}

// Of returns the recent groups of a subject, the latest first.
func (t *Errors) Of(now time.Time, of Subject) (groups []ErrorGroup) {
	for _, g := range t.bySubject[of] {
		if !g.isOld(now) {
			groups = append(groups, g.ErrorGroup)
		}
	}
	return groups
}

// Check verifies the count of bytes and the limits.
func (t *Errors) Check() error {
	bytes, count := 0, 0
	for of, groups := range t.bySubject {
		if len(groups) == 0 || len(groups) > t.perSubject {
			return fmt.Errorf("%+v has %d groups of errors", of, len(groups))
		}
		for _, g := range groups {
			bytes += g.size()
			count++
		}
	}
	if bytes != t.bytes || count != t.byAge.Len() || bytes > t.maxBytes {
		return fmt.Errorf("%d groups of errors with %d bytes are counted; the table holds %d with %d, and may hold %d bytes",
			t.byAge.Len(), t.bytes, count, bytes, t.maxBytes)
	}
	return nil
}
