// Package crashloop finds workers that are lost again and again.
//
//	var d crashloop.Detector
//	d.Lost(now, crashloop.Session{WorkerID: "w", Address: "10.0.0.7:4711", Joined: joined, Reason: "broken"})
//	for _, loop := range d.Loops(now) { … }
//
// A restarted worker often has a new ID, so workers with the same host and the same functions count
// as one. Their losses count only if each joined after the one before was lost: an event that takes
// all of them at once is one loss.
package crashloop

import (
	"cmp"
	"hash/fnv"
	"slices"
	"strings"
	"time"
)

// A worker is in a loop if it was lost MinLosses times within Window.
const (
	Window    = time.Hour
	MinLosses = 3
)

// Limits of what a Detector remembers.
const (
	maxWorkers = 256
	maxLosses  = 1000 // of each worker
)

// Session describes the session of a worker that was lost.
type Session struct {
	WorkerID  string
	Address   string // with or without a port
	Functions []string
	Joined    time.Time
	Reason    string
}

// Loop is a worker that keeps being lost. WorkerID, Host and Reason are those of the last loss.
type Loop struct {
	WorkerID, Host, Reason string
	// Losses is their number within Window, up to 1,000.
	Losses int
	// Ago is the time since the last one.
	Ago time.Duration
}

// Detector remembers recent losses. Its zero value is ready for use.
type Detector struct{ workers []*worker }

type worker struct {
	id, host, reason string
	functions        uint64      // a hash of their names
	losses           []time.Time // the oldest first
}

// Lost records the loss of a session.
func (d *Detector) Lost(now time.Time, s Session) {
	d.expire(now)
	host, functions := hostOf(s.Address), hashOf(s.Functions)
	i := slices.IndexFunc(d.workers, func(w *worker) bool { return w.id == s.WorkerID })
	if i < 0 {
		i = slices.IndexFunc(d.workers, func(w *worker) bool { return w.host == host && w.functions == functions })
	}
	if i < 0 {
		d.makeRoom()
		i, d.workers = len(d.workers), append(d.workers, &worker{id: s.WorkerID})
	}
	w := d.workers[i]
	if w.id != s.WorkerID && s.Joined.Before(w.losses[len(w.losses)-1]) {
		return
	}
	w.id, w.host, w.reason, w.functions = s.WorkerID, host, s.Reason, functions
	w.losses = append(w.losses[max(0, len(w.losses)+1-maxLosses):], now)
}

// Loops returns the workers that are in a loop, those with the most losses first.
func (d *Detector) Loops(now time.Time) (all []Loop) {
	d.expire(now)
	for _, w := range d.workers {
		if n := len(w.losses); n >= MinLosses {
			all = append(all, Loop{WorkerID: w.id, Host: w.host, Reason: w.reason, Losses: n, Ago: now.Sub(w.losses[n-1])})
		}
	}
	slices.SortStableFunc(all, func(a, b Loop) int { return cmp.Compare(b.Losses, a.Losses) })
	return all
}

func (d *Detector) expire(now time.Time) {
	d.workers = slices.DeleteFunc(d.workers, func(w *worker) bool {
		for len(w.losses) > 0 && now.Sub(w.losses[0]) > Window {
			w.losses = w.losses[1:]
		}
		return len(w.losses) == 0
	})
}

// makeRoom forgets the first of the workers with the fewest losses, if there are too many.
func (d *Detector) makeRoom() {
	if len(d.workers) == maxWorkers {
		i := slices.Index(d.workers, slices.MinFunc(d.workers, func(a, b *worker) int { return cmp.Compare(len(a.losses), len(b.losses)) }))
		d.workers = slices.Delete(d.workers, i, i+1)
	}
}

// hostOf removes the port from an address, if it has one.
func hostOf(address string) string {
	if host, _, found := strings.Cut(address, "]:"); found {
		return strings.TrimPrefix(host, "[")
	}
	if host, port, _ := strings.Cut(address, ":"); !strings.Contains(port, ":") {
		return host
	}
	return address
}

// hashOf does not depend on the order of the names.
func hashOf(names []string) (sum uint64) {
	for _, name := range names {
		h := fnv.New64a()
		_, _ = h.Write([]byte(name)) // never fails
		sum += h.Sum64()
	}
	return sum
}
