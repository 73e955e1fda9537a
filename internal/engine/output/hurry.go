package output

import (
	"maps"
	"slices"
	"time"
)

// A follower at another balancer gets an item after the holder's write and its own balancer's poll. While there are
// few such followers, both happen at hurriedInterval instead of Interval. The follower's balancer sends the others
// its Followed tasks, and these call Hurry. If that message is lost, the items only come later.

const (
	// hurriedInterval is how often hurried output is written, and how often it is polled.
	hurriedInterval = 15 * time.Millisecond
	// maxHurried is how many tasks a balancer hurries for others, and for how many of its own it asks.
	maxHurried = 32
	// maxHurriedStreams is the number of streams up to which a poll, which visits each, is cheap enough to hurry.
	maxHurriedStreams = 1024
	// HurryFor is how long a call of Hurry lasts.
	HurryFor = 30 * time.Second
	// quietAfter is how long after the last item or the last new follower polls are hurried.
	quietAfter = 2 * time.Second
	// hurriedShare is the part of Options.MaxTask that the overhead of small notes may take, as a divisor.
	hurriedShare = 8
)

// Hurry says that another balancer has followers of these tasks, which this one may hold now or later.
func (s *Streams) Hurry(taskIDs []string) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	crowded := len(s.hurried)+len(taskIDs) > maxHurried
	maps.DeleteFunc(s.hurried, func(id string, until time.Time) bool {
		st := s.tasks[id]
		return until.Before(now) || crowded && (st == nil || st.w == nil)
	})
	for _, id := range taskIDs {
		if _, known := s.hurried[id]; known || len(s.hurried) < maxHurried {
			s.hurried[id] = now.Add(HurryFor)
		}
	}
	wake(s.urgent)
}

// isHurried reports whether the new items of a stream are written at hurriedInterval. Each note counts against
// what its task keeps, so that ends once there are many. The caller holds s.mu.
func (s *Streams) isHurried(st *stream) bool {
	until, asked := s.hurried[st.id]
	return asked && st.w != nil && len(st.w.index.notes)*noteOverhead < s.opt.MaxTask/hurriedShare &&
		time.Now().Before(until)
}

// writeHurried makes the unwritten output of hurried tasks due. It returns the time until its next call, or 0 if
// there was none.
func (s *Streams) writeHurried() (next time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.hurried {
		if st := s.tasks[id]; st != nil && s.isHurried(st) && st.w.unwritten > 0 {
			s.makeDue(st)
			next = hurriedInterval
		}
	}
	if next > 0 {
		s.holder.WriteSoon()
	}
	return next
}

// Followed returns the tasks of other balancers that have followers here, in order; none if they are too many to
// hurry. Its channel receives when there is a new one.
func (s *Streams) Followed() (taskIDs []string, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.followedElsewhere, s.newlyFollowed
}

// notePolled records the tasks of other balancers that a poll has read, and returns the time until the next poll.
func (s *Streams) notePolled(polled []*polling, foundItems bool) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	var ids []string
	if len(polled) <= maxHurried && len(s.tasks) <= maxHurriedStreams {
		for _, p := range polled {
			if p.remote {
				ids = append(ids, p.st.id)
			}
		}
		slices.Sort(ids)
	}
	isNew := slices.ContainsFunc(ids, func(id string) bool { return !slices.Contains(s.followedElsewhere, id) })
	if isNew {
		wake(s.newlyFollowed)
	}
	if isNew || foundItems {
		s.lastActive = time.Now()
	}
	s.followedElsewhere = ids
	switch {
	case s.stats.Readers == 0:
		return 0
	case len(ids) > 0 && time.Since(s.lastActive) < quietAfter:
		return hurriedInterval
	default:
		return Interval
	}
}
