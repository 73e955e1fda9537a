package cluster

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/mail"
)

// When a balancer stops or crashes, a different balancer takes over (adopts) its share of the stored tasks, its node
// journal. The old balancer's workers may reconnect sooner than that, and report (claim) the tasks that they still
// have. The new balancer would cancel these tasks as unknown. So it delays a worker's registration until it has taken
// the tasks over (ADR 69).

const (
	// claimCheck is how often this balancer checks whether it has taken over the tasks of a reconnecting worker from
	// the worker's previous balancer.
	claimCheck = 25 * time.Millisecond
	// claimPage is how many task records are read from the store at once, to look up a reconnecting worker's tasks.
	claimPage = 1000
)

var errClaimsOnTheirWay = errors.New("the tasks of this worker have yet to come from a stopping balancer; register again")

// AwaitClaimed delays a reconnecting worker until this balancer has taken over, from the worker's previous balancer,
// the tasks that the worker still has. It does not wait if the previous balancer keeps the tasks. Call it before
// Attach.
//
// The wait is limited to the shorter of Options.AnswerLimit and a quarter of ClaimWindow (the time that workers have to
// reconnect). If the takeover lasts longer, AwaitClaimed returns a *dispatch.StoreError, and the worker must register
// again.
func (c *Cluster) AwaitClaimed(ctx context.Context, worker *dispatch.Registration) error {
	claims := worker.Running
	// Don't read the store if there is nothing to take over. In particular, a worker that reconnects to the same
	// balancer has little time before its tasks are reassigned, and a slow store could use that time up.
	if len(claims) == 0 || c.hasLoadedAll() || c.local.SawRunning(claims) {
		return nil
	}
	// The worker's tasks that have already arrived must not be given up while it waits for the others.
	c.local.ExpectClaims(claims)
	defer c.local.ExpectClaims(claims)
	window := c.local.Limits().ClaimWindow
	ctx, cancel := context.WithTimeout(ctx, min(c.opt.AnswerLimit, window/4))
	defer cancel()
	absent := c.absentByJournal(ctx, worker)
	for _, journal := range slices.Sorted(maps.Keys(absent)) {
		wait := claimWait{c: c, journal: journal, absent: absent[journal]}
		if !wait.run(ctx) && wait.mayGoOn(window) {
			return c.homes.HolderUnavailable(errClaimsOnTheirWay)
		}
		if !errors.Is(ctx.Err(), context.Canceled) { // a cancelled ctx means that the worker has disconnected
			wait.warnOfRunning()
		}
	}
	return nil
}

// hasLoadedAll reports whether this balancer has already loaded every balancer's share of the stored tasks, as of its
// last heartbeat. If so, there are no tasks left to take over.
func (c *Cluster) hasLoadedAll() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	isMissing := func(j task.JournalInfo) bool { return !c.held[j.ID] }
	return c.own != 0 && !slices.ContainsFunc(c.journals, isMissing)
}

// absentByJournal picks, among the tasks that a reconnecting worker reports, the unfinished ones that this balancer
// does not have yet. It groups them by the ID of their node journal (one balancer's share of the store). It leaves
// out the tasks that Options.Reclaim restores, since those stay with their balancers.
func (c *Cluster) absentByJournal(ctx context.Context, worker *dispatch.Registration) map[uint32][]dispatch.Claim {
	byID := map[string][]dispatch.Claim{}
	for _, claim := range worker.Running {
		if task.CheckID(claim.TaskID) == nil && !c.local.HoldsStored(claim.TaskID) {
			byID[claim.TaskID] = append(byID[claim.TaskID], claim)
		}
	}
	absent := map[uint32][]dispatch.Claim{}
	for page := range slices.Chunk(slices.Sorted(maps.Keys(byID)), claimPage) {
		records, err := c.store.GetMany(ctx, page)
		// While the store fails, this balancer can't take over any task, so waiting is useless. Let the worker
		// register: it can still run tasks that need no store.
		if err != nil {
			break
		}
		records = c.reclaim(ctx, worker, records)
		for i := range records {
			if r := &records[i]; !r.State.Terminal() {
				absent[r.Journal.ID] = append(absent[r.Journal.ID], byID[r.ID]...)
			}
		}
	}
	return absent
}

// claimWait delays the registration of a reconnecting worker until this balancer has taken over the worker's tasks from
// one other balancer.
type claimWait struct {
	c       *Cluster
	journal uint32
	absent  []dispatch.Claim // the worker's tasks that this balancer has not taken over yet

	asked       string // the balancer with the worker's tasks, once this balancer has asked it whether it is stopping
	holderStops bool   // the asked balancer has answered that it is stopping
}

// run waits until this balancer has taken over the reconnecting worker's tasks. It returns true once the tasks are here
// or further waiting is useless, and false if ctx ends first.
func (w *claimWait) run(ctx context.Context) (decided bool) {
	question, answers := w.c.questions.Open(1)
	defer w.c.questions.Close(question)
	check := time.NewTicker(claimCheck)
	defer check.Stop()
	for !w.isOver() {
		if adopted, _ := w.c.journalState(w.journal); !adopted {
			if slices.ContainsFunc(w.absent, isRunning) {
				w.c.endReservation(w.journal)
			} else if w.c.holder(w.journal).AwaitsRestart() {
				return true // the worker has only results, which wait in the mail of the restarting balancer
			}
			w.c.hurryBeats(2 * hurriedInterval)
			w.ask(ctx, w.c.holder(w.journal).Holder, question)
		}
		select {
		case m := <-answers:
			if m.Load == nil || !w.isWorthIt(m.Load) {
				return true
			}
			w.holderStops = m.Load.Phase == stopping
		case <-check.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

func isRunning(c dispatch.Claim) bool { return !c.Finished }

// isWorthIt reports whether a reconnecting worker should keep waiting for its tasks to move to this balancer, given a
// status report from the balancer that has the tasks now.
func (w *claimWait) isWorthIt(holder *load) bool {
	// If the worker's previous balancer stays in service, it will soon reassign the worker's tasks. So let the worker
	// register now, to deliver its results and to have its running handlers cancelled.
	if holder.keepsItsTasks() {
		return false
	}
	// The previous balancer may take long to shut down while it has running tasks. A worker that has finished its tasks
	// should not wait that long, because it may exit before it has delivered the results. Let it register now: this
	// balancer can pass the results on to the previous balancer.
	drainLasts := holder.Totals.Running > 0
	return !drainLasts || slices.ContainsFunc(w.absent, isRunning)
}

// mayGoOn is called when the wait for a reconnecting worker's tasks has timed out. It reports whether this balancer
// still expects to take the tasks over, in which case the worker should register again and wait once more.
func (w *claimWait) mayGoOn(claimWindow time.Duration) bool {
	adopted, _ := w.c.journalState(w.journal)
	journal := w.c.holder(w.journal)
	givenBack := journal.ID != 0 && journal.Holder == ""
	switch {
	case w.holderStops: // the worker may keep waiting: a timeout already limits the previous balancer's shutdown
		return true
	case adopted, givenBack, w.c.replacesAnother(), w.c.hasEndedReservation(journal.Journal):
		return w.c.slowAdoptions.age(w.c, w.journal) < claimWindow
	}
	return false
}

// warnOfRunning logs a warning if a reconnecting worker still runs a task that this balancer has not taken over. This
// balancer does not know the task, and is about to cancel its handler.
func (w *claimWait) warnOfRunning() {
	if w.isOver() {
		return
	}
	if i := slices.IndexFunc(w.absent, isRunning); i >= 0 {
		w.c.log.Warn("a worker has come with running tasks of another balancer; they are cancelled, and start again",
			"balancer", w.c.holderName(w.journal), "task_id", w.absent[i].TaskID)
	}
}

// isOver reports whether there is no reason left to wait for the reconnecting worker's tasks: this balancer has them
// all, has finished loading the previous balancer's tasks, or is itself shutting down.
func (w *claimWait) isOver() bool {
	for len(w.absent) > 0 && w.c.local.HoldsStored(w.absent[0].TaskID) {
		w.absent = w.absent[1:]
	}
	_, loaded := w.c.journalState(w.journal)
	return len(w.absent) == 0 || loaded || w.c.local.Info().Draining
}

// ask requests a status report from the balancer that has the worker's tasks, to learn whether that balancer is
// stopping. ask sends nothing if its previous request went to the same balancer.
func (w *claimWait) ask(ctx context.Context, holder string, question uint64) {
	if holder == "" || holder == w.asked {
		return
	}
	w.asked, w.holderStops = holder, false
	// Ignore the error: a failed send has the same effect as a request that gets no reply.
	_ = w.c.send(ctx, w.journal, mail.AskLoad, message{From: w.c.ownJournal(), Question: question})
}

// slowAdoptions tracks how long workers have been waiting for this balancer to take over a different balancer's tasks,
// so that the wait can be limited. A takeover may never finish: the tasks may not fit in memory, or may fail to load.
type slowAdoptions struct {
	mu    sync.Mutex
	since map[task.Journal]time.Time // when workers began to wait, for each takeover (journal ID and epoch)
}

// age returns how long workers have been waiting for the tasks in this node journal (one balancer's share of the
// store). The time counts from the first call, and restarts whenever a balancer takes those tasks over.
func (s *slowAdoptions) age(c *Cluster, journal uint32) time.Duration {
	present := c.holder(journal).Journal
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.since, func(j task.Journal, _ time.Time) bool { return c.holder(j.ID).Journal != j })
	if s.since[present].IsZero() {
		s.since[present] = time.Now()
	}
	return time.Since(s.since[present])
}
