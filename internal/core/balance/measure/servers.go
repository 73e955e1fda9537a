package measure

import (
	"maps"
	"slices"
	"time"
)

// An HTTP server that fails only some requests, or denies all of them, never has a streak of errors. Servers finds such
// servers by the statuses of their answers; see server_errors.go and server_denials.go.

const (
	// maxSuspects limits for how many servers of a function Servers keeps a record.
	maxSuspects = 100
	// troubleLasts is for how long the errors or denials of a server outlast the latest one.
	troubleLasts = time.Minute

	// What a Servers takes in memory, and each of its records with the longest ID, in bytes.
	serversBytes, suspectBytes = 1536, 512
)

// Answer describes the answer of an HTTP server. Its hashes need to be comparable only within one process.
type Answer struct {
	Status int
	// WorkerID is that of the server's worker. It is empty if that is unknown, for example because the caller has left.
	WorkerID string
	// Key is a hash of the task's key; 0 if the task has none.
	Key uint64
	// Credentials is a hash of all by which a server may know the caller. Request is a hash of that, the method and
	// the URL.
	Credentials, Request uint64
}

func (a Answer) isError() bool { return a.Status >= 500 }

func isDenial(status int) bool { return status == 401 || status == 403 }

// Servers compares the HTTP servers of one function. The zero value has seen no answer. The methods that read accept
// nil.
type Servers struct {
	total    tally      // the answers with a WorkerID
	all      errorSpell // of all servers together
	accepted acceptances
	// suspects has a record for each server with a spell of errors or denials, by the ID of its worker.
	suspects map[string]*suspect

	lastKey      uint64    // of the latest answer
	keyChangedAt time.Time // when an answer last had another key than the one before
}

// suspect is the record of a server whose latest answers include errors or denials.
type suspect struct {
	errors errorSpell
	// before is Servers.total at the beginning of the errors.
	before  tally
	denials denialSpell
}

func (s *suspect) isOver(now time.Time) bool { return !s.errors.isOn(now) && !s.denials.isOn(now) }

// commonValue notes whether all of some answers have had the same value.
type commonValue struct {
	first  uint64
	varies bool
}

func (c *commonValue) add(value uint64) { c.varies = c.varies || value != c.first }

// isOneKey reports whether the values were keys, and all the same one.
func (c commonValue) isOneKey() bool { return !c.varies && c.first != 0 }

// Add counts an answer.
func (s *Servers) Add(now time.Time, a Answer) {
	if s.accepted.answers > 0 && a.Key != s.lastKey {
		s.keyChangedAt = now
	}
	s.lastKey = a.Key
	s.all.add(now, a)
	s.accepted.add(now, a)
	if a.WorkerID == "" {
		return
	}
	if server := s.suspectOf(now, a); server != nil {
		if !server.errors.isOn(now) {
			server.before = s.total
		}
		server.errors.add(now, a)
		server.denials.add(now, a, &s.accepted)
		if server.isOver(now) {
			s.Forget(a.WorkerID)
		}
	}
	s.total.add(a)
}

// suspectOf returns the record of the answer's server. It is nil if the server needs none, or if there is no room.
func (s *Servers) suspectOf(now time.Time, a Answer) *suspect {
	server := s.suspects[a.WorkerID]
	isTrouble := a.isError() || isDenial(a.Status)
	if server != nil || !isTrouble {
		return server
	}
	if len(s.suspects) == maxSuspects {
		maps.DeleteFunc(s.suspects, func(_ string, old *suspect) bool { return old.isOver(now) })
	}
	if len(s.suspects) == maxSuspects {
		return nil
	}
	if s.suspects == nil {
		s.suspects = map[string]*suspect{}
	}
	server = new(suspect)
	s.suspects[a.WorkerID] = server
	return server
}

// Forget drops the record of a worker's server.
func (s *Servers) Forget(workerID string) {
	delete(s.suspects, workerID)
	if len(s.suspects) == 0 {
		s.suspects = nil // a map does not shrink
	}
}

// Leave notes that a worker has left. The errors of all servers are counted anew if they include some of its server.
func (s *Servers) Leave(workerID string) {
	if server := s.suspects[workerID]; server != nil && server.errors.errors > 0 {
		s.all = errorSpell{}
	}
	s.Forget(workerID)
}

// Bytes returns the memory that s takes.
func (s *Servers) Bytes() int {
	if s == nil {
		return 0
	}
	return serversBytes + len(s.suspects)*suspectBytes
}

// workerIDs returns those of the suspects, in order.
func (s *Servers) workerIDs() []string { return slices.Sorted(maps.Keys(s.suspects)) }

// blamesKey reports whether some answers, the first at this time, can be explained by the requests of one key. They
// can't if the function has had no other key lately, as when all its requests have the same one.
func (s *Servers) blamesKey(keys commonValue, first time.Time) bool {
	return keys.isOneKey() && first.Sub(s.keyChangedAt) < troubleLasts
}
