package ledger

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"reparto/internal/core/task"
)

// SignalBytes is what a signal takes in a Ledger beside its texts, in bytes: measured, and rounded up.
const SignalBytes = 284

// inbox has the signals of a task, without their values.
type inbox struct {
	signals []signal // oldest first
	deleted task.DeletedSignals
	byID    map[signalID]int
	// unread has the indices of the signals that no name has taken, by their name and oldest first. No list is empty.
	unread map[string][]int
	texts  int  // bytes of names and IDs
	closed bool // the ledger has a name of the kind task.Closing
	// awaited are the names of the signals for which the task is suspended. It is empty unless that is so.
	awaited []string
}

type signalID struct{ name, id string }

type signal struct {
	signalID
	number int64 // task.Signal.Number
	sent   int64 // in microseconds since 1970
	digest uint64
	bytes  int32 // task.Signal.Bytes
}

func (in *inbox) add(s *task.Signal) (index int) {
	if in.byID == nil {
		in.byID, in.unread = map[signalID]int{}, map[string][]int{}
	}
	index = len(in.signals)
	id := signalID{strings.Clone(s.Name), strings.Clone(s.ID)} // without the memory of its message
	in.signals = append(in.signals, signal{id, s.Number, s.Sent.UnixMicro(), s.Digest, int32(s.Bytes())})
	in.byID[id] = index
	in.texts += len(id.name) + len(id.id)
	return index
}

// outline is the reverse of add: it returns the signal without its value.
func (s *signal) outline() task.Signal {
	o := task.Signal{Name: s.name, ID: s.id, Number: s.number, Sent: time.UnixMicro(s.sent), Digest: s.digest}
	o.Dropped = int(s.bytes) - o.Bytes()
	return o
}

func (in *inbox) markUnread(index int) {
	name := in.signals[index].name
	in.unread[name] = append(in.unread[name], index)
}

// loadInbox is the part of New that follows the names.
func (l *Ledger) loadInbox(saves *task.Saves) {
	for i, taker := range saves.Takers() {
		l.inbox.add(&saves.Signals[i])
		if taker < 0 {
			l.inbox.markUnread(i)
		} else {
			l.names[taker].signals = append(l.names[taker].signals, i)
		}
	}
	l.inbox.deleted = slices.Clone(saves.Deleted)
	l.inbox.closed = slices.ContainsFunc(saves.Steps, func(s task.Step) bool { return s.Kind == task.Closing })
}

// FindSignal returns the signal with the name and ID of s, without its value; nil if there is none.
func (l *Ledger) FindSignal(s *task.Signal) *task.Signal {
	index, known := l.inbox.byID[signalID{s.Name, s.ID}]
	if !known {
		return l.inbox.deleted.Find(s)
	}
	return new(l.inbox.signals[index].outline())
}

// AddSignal saves a new signal in an inbox that is not closed. It reports whether Await has begun a wait for its name.
func (l *Ledger) AddSignal(s *task.Signal) (waitIsOver bool) {
	if n := len(l.inbox.signals); n > 0 {
		last := &l.inbox.signals[n-1]
		s.Number = task.NextSignalNumber(last.number)
		if s.Sent.UnixMicro() <= last.sent { // their times must show their order
			s.Sent = time.UnixMicro(last.sent + 1)
		}
	}
	index := l.inbox.add(s)
	l.inbox.markUnread(index)
	l.notes.Add(s.Note())
	return slices.Contains(l.inbox.awaited, s.Name)
}

// InboxClosed reports whether the handler has closed the inbox.
func (l *Ledger) InboxClosed() bool { return l.inbox.closed }

// OldestUnread returns the index of the signal that a receive of these names would take, or false.
func (l *Ledger) OldestUnread(names []string) (signal int, found bool) {
	for _, name := range names {
		if unread := l.inbox.unread[name]; len(unread) > 0 && (!found || unread[0] < signal) {
			signal, found = unread[0], true
		}
	}
	return signal, found
}

// Sent returns when the signal with an index has come.
func (l *Ledger) Sent(signal int) time.Time { return time.UnixMicro(l.inbox.signals[signal].sent) }

// SignalWaitIsOver reports whether a receive of this name would take a signal, or never will.
func (l *Ledger) SignalWaitIsOver(name string) bool {
	return len(l.inbox.unread[name]) > 0 || l.inbox.closed
}

// take gives a new name the signals that its step says. A task.Receipt must have the result of OldestUnread.
func (l *Ledger) take(index int, step *task.Step) {
	in, taken := &l.inbox, &l.names[index].signals
	if signal, took := step.TakenSignal(); took {
		name := in.signals[signal].name
		in.unread[name] = in.unread[name][1:]
		if len(in.unread[name]) == 0 {
			delete(in.unread, name)
		}
		*taken = []int{signal}
	}
	if step.Kind == task.Closing {
		for _, unread := range in.unread {
			*taken = append(*taken, unread...)
		}
		slices.Sort(*taken)
		clear(in.unread)
		in.closed = true
	}
}

// Taken returns how many signals the name with an index has taken.
func (l *Ledger) Taken(index int) int { return len(l.names[index].signals) }

// check verifies that sum is that of the inbox, and that no awaited signal is there.
func (in *inbox) check(sum task.InboxSum) error {
	counted := task.InboxSum{Signals: int32(len(in.signals)), Awaited: len(in.awaited) > 0}
	for _, s := range in.signals {
		counted.Bytes += s.bytes
	}
	for _, unread := range in.unread {
		counted.Unread += int32(len(unread))
	}
	if counted != sum {
		return fmt.Errorf("it counts the inbox as %+v; it is %+v", sum, counted)
	}
	for _, name := range in.awaited {
		if len(in.unread[name]) > 0 {
			return fmt.Errorf("it waits for a signal %q, and has one", name)
		}
	}
	return nil
}

func (in *inbox) memory() int {
	n := len(in.signals)*SignalBytes + in.texts + cap(in.deleted)*task.DeletedSignalBytes
	for _, name := range in.awaited {
		n += awaitedBytes + len(name)
	}
	return n
}
