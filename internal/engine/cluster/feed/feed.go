// Package feed passes the changes of all balancers' tasks to the followers at one balancer.
//
// While it has followers, a Feed asks the other balancers for their changes several times a
// second. They collect changes only while they are asked. Where a batch is missing, because a
// balancer has come, gone or fallen behind, the Feed reads the outcomes of that time
// from the store. So short states may be missing, but no outcome that the store still has.
package feed

import (
	"context"
	"crypto/rand"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/loop"
)

// Local is the dispatcher of this balancer.
type Local interface {
	Follow(f dispatch.Follower, which dispatch.Followed) (stop func())
	Position() time.Time
	Task(ctx context.Context, id string) (*task.Record, error)
	ListTasks(ctx context.Context, q task.Query) (page []task.Record, next string, err error)
}

// Sources are the other balancers.
type Sources interface {
	// Ask returns what their Feed.Answer returns. complete is false if one has not answered.
	Ask(ctx context.Context, q Question) (batches []Batch, complete bool)
	// Members returns a text that changes when a balancer comes or goes, and when it was read.
	Members() (version string, asOf time.Time)
}

// Feed is the part of one balancer. Its methods may be called concurrently.
type Feed struct {
	id      string
	local   Local
	sources Sources
	lease   time.Duration
	ready   chan struct{} // wakes Run
	exports exports

	mu        sync.Mutex                        // guards what follows; it is taken under the dispatcher's lock for followers
	followers map[string]map[*follower]struct{} // by owner; "": those of all tasks
	period    *period                           // nil while there are no followers
	periods   uint64
}

// period is a time for which a Feed has followers without a break.
type period struct {
	number   uint64
	asked    chan struct{} // closed once the others have been asked
	began    time.Time
	position time.Time            // every outcome of other balancers before it has been passed on
	passed   map[string]time.Time // when the tasks finished whose outcomes were passed on lately
	puller                        // used by Run alone
}

// New returns a Feed that does nothing until Run is called. A balancer that has not written to the
// store for the time of a lease can't write any more.
func New(l Local, s Sources, lease time.Duration) *Feed {
	return &Feed{id: rand.Text(), local: l, sources: s, lease: lease, ready: make(chan struct{}, 1), followers: map[string]map[*follower]struct{}{}}
}

// follower is a dispatch.Follower whose position waits for the other balancers.
type follower struct {
	to    dispatch.Follower
	feed  *Feed
	began time.Time
}

// Changed receives the changes of this balancer's tasks.
func (f *follower) Changed(r *task.Record, since time.Time) {
	f.feed.mu.Lock()
	defer f.feed.mu.Unlock()
	p := f.feed.period
	p.note(r)
	f.to.Changed(r, earlier(since, p.position))
}

// Follow passes the changes of an owner's tasks, or with "" of all, to a follower until stop is
// called. It returns once the other balancers collect their changes, or after two seconds.
func (f *Feed) Follow(to dispatch.Follower, owner string) (stop func()) {
	added, position := &follower{to: to, feed: f, began: time.Now()}, f.local.Position()
	f.mu.Lock()
	if f.period == nil {
		f.periods++
		f.period = &period{number: f.periods, asked: make(chan struct{}), began: added.began, position: position, passed: map[string]time.Time{}}
	}
	if f.followers[owner] == nil {
		f.followers[owner] = map[*follower]struct{}{}
	}
	f.followers[owner][added] = struct{}{}
	asked := f.period.asked
	f.mu.Unlock()
	loop.Wake(f.ready)
	stopLocal := f.local.Follow(added, dispatch.Followed{Owner: owner})
	select {
	case <-asked:
	case <-time.After(answerLimit):
	}
	return func() {
		stopLocal()
		f.mu.Lock()
		defer f.mu.Unlock()
		if delete(f.followers[owner], added); len(f.followers[owner]) == 0 {
			delete(f.followers, owner)
		}
		if len(f.followers) == 0 {
			f.period = nil
		}
	}
}

// Position returns a time before which every outcome has been passed to the followers.
func (f *Feed) Position() time.Time {
	position := f.local.Position()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.period != nil {
		return earlier(position, f.period.position)
	}
	return position
}

// wants reports whether a follower still lacks this state of a task.
func (f *Feed) wants(p *period, r *task.Record) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.followers[""])+len(f.followers[r.Owner]) > 0 && !(r.State.Terminal() && p.passed[r.ID].Equal(r.Finished))
}

// pass passes a change of another balancer on. Followers that began after it get nothing.
func (f *Feed) pass(p *period, r *task.Record, changed time.Time) {
	position := f.local.Position()
	f.mu.Lock()
	defer f.mu.Unlock()
	p.note(r)
	owners := []string{"", r.Owner}
	if r.Owner == "" {
		owners = owners[:1]
	}
	for _, owner := range owners {
		for to := range f.followers[owner] {
			if !changed.Before(to.began) {
				to.to.Changed(r, earlier(position, p.position))
			}
		}
	}
}

// note records a change that is passed on. A state that overtakes an outcome may replace it in a
// follower's queue, so the outcome must then pass again. The caller holds the Feed's mutex.
func (p *period) note(r *task.Record) {
	if r.State.Terminal() {
		p.passed[r.ID] = r.Finished
	} else {
		delete(p.passed, r.ID)
	}
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
