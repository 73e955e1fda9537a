package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/account"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/mail"
	"reparto/internal/engine/watch"
	"reparto/internal/wire/loop"
)

// Other balancers ask this one to report when its tasks finish. They also poll the store, so a report
// only saves them time. Requests are therefore dropped when they are old or too many, and keep no task
// in memory.

const (
	// reportLife is how long a request lasts at least: as long as the longest wait of a client. The
	// asker does not say when its wait ends.
	reportLife = 10 * time.Minute
	// reportBytes is the memory of a request. All of them get a 32nd of the account.
	reportBytes = 640
)

// reports holds these requests.
type reports struct {
	ready chan struct{} // wakes runReports: finished is not empty

	// following guards byTask and its requests. Calls of the dispatcher's Follow are made under it.
	following sync.Mutex
	byTask    map[string]*request

	mu       sync.Mutex // guards finished; the dispatcher takes it under its own lock
	finished []string
}

type request struct {
	askers []uint32 // their journals
	asked  time.Time
	stop   func()
	held   account.Holding
}

// watchForPeer handles the request of another balancer's watch.Watcher. Tasks that are not unfinished
// ones of this balancer are reported at once.
func (c *Cluster) watchForPeer(ctx context.Context, _ uint32, m *watch.Message) error {
	absent := slices.DeleteFunc(c.reports.add(c.local, m.IDs, m.From), c.local.Holds)
	if len(absent) > 0 && c.local.Info().Cold > 0 {
		ctx, cancel := context.WithTimeout(ctx, c.local.Options().StoreLimit)
		defer cancel()
		stored, _ := c.store.GetMany(ctx, absent) // after an error, the asker reads them itself
		cold := map[string]bool{}
		for i := range stored {
			held, _ := c.journalState(stored[i].Journal.ID)
			cold[stored[i].ID] = held && !stored[i].State.Terminal()
		}
		absent = slices.DeleteFunc(absent, func(id string) bool { return cold[id] })
	}
	c.reports.finish(absent...)
	return nil
}

// add follows the tasks for which there is memory, and returns their IDs.
func (r *reports) add(d *dispatch.Dispatcher, ids []string, asker uint32) (followed []string) {
	r.following.Lock()
	defer r.following.Unlock()
	if r.byTask == nil {
		r.byTask = map[string]*request{}
	}
	for _, id := range ids {
		q := r.byTask[id]
		if q == nil {
			held, limit := d.Account().Open(account.Calls, ""), d.Account().Limit()
			if limit > 0 && len(r.byTask)*reportBytes > limit/32 || held.Resize(reportBytes) != nil {
				continue
			}
			q = &request{held: held, stop: d.Follow(r, dispatch.Followed{IDs: []string{id}})}
			r.byTask[id] = q
		}
		if q.asked, followed = time.Now(), append(followed, id); !slices.Contains(q.askers, asker) {
			q.askers = append(q.askers, asker)
		}
	}
	return followed
}

// Changed implements dispatch.Follower.
func (r *reports) Changed(changed *task.Record, _ time.Time) {
	if changed.State.Terminal() {
		r.finish(changed.ID)
	}
}

func (r *reports) finish(ids ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.finished = append(r.finished, ids...); len(ids) > 0 {
		loop.Wake(r.ready)
	}
}

// take ends the requests for finished tasks, and returns what must be reported to each journal.
func (r *reports) take() map[uint32][]string {
	r.mu.Lock()
	finished := r.finished
	r.finished = nil
	r.mu.Unlock()

	r.following.Lock()
	defer r.following.Unlock()
	due := map[uint32][]string{}
	for _, id := range finished {
		if q := r.byTask[id]; q != nil {
			for _, asker := range q.askers {
				due[asker] = append(due[asker], id)
			}
			r.drop(id, q)
		}
	}
	return due
}

// expire drops the requests that are at least that old.
func (r *reports) expire(age time.Duration) {
	r.following.Lock()
	defer r.following.Unlock()
	for id, q := range r.byTask {
		if time.Since(q.asked) >= age {
			r.drop(id, q)
		}
	}
}

// drop ends a request. The caller holds r.following.
func (r *reports) drop(id string, q *request) {
	q.stop()
	q.held.Release()
	delete(r.byTask, id)
}

// runReports reports outcomes to other balancers until ctx ends. Outcomes that become
// ready during a report share the next one.
func (c *Cluster) runReports(ctx context.Context) error {
	expiry := time.NewTicker(reportLife / 10)
	defer expiry.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-expiry.C:
			c.reports.expire(reportLife)
		case <-c.reports.ready:
			if err := c.mail.Send(ctx, mail.Finished, watch.Letters(0, c.reports.take())...); err != nil && ctx.Err() == nil {
				c.log.Debug("outcomes can't be reported; the others find them in the store", "error", err)
			}
		}
	}
}
