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

// A worker of a balancer that has ended may arrive here before its tasks do. The dispatcher would cancel them as
// unknown, so the registration waits for their adoption (ADR 69).

const (
	// claimCheck is the time between two looks for the tasks of a waiting worker.
	claimCheck = 25 * time.Millisecond
	// claimPage is how many claimed tasks are read at a time.
	claimPage = 1000
)

var errClaimsOnTheirWay = errors.New("the tasks of this worker have yet to come from a stopping balancer; register again")

// AwaitClaimed waits until this balancer has adopted the tasks that a worker claims, unless their balancer keeps
// them. Call it before Attach. It returns within Options.AnswerLimit, and within a quarter of the claim window. If the
// adoption is under way by then, it returns a *dispatch.StoreError, and the worker must register again.
func (c *Cluster) AwaitClaimed(ctx context.Context, claims []dispatch.Claim) error {
	// A worker that returns to its own balancer has only the reconnect window, so it must not wait for the store.
	if len(claims) == 0 || c.hasLoadedAll() || c.local.SawRunning(claims) {
		return nil
	}
	window := c.local.Limits().ClaimWindow
	ctx, cancel := context.WithTimeout(ctx, min(c.opt.AnswerLimit, window/4))
	defer cancel()
	absent := c.absentByJournal(ctx, claims)
	for _, journal := range slices.Sorted(maps.Keys(absent)) {
		wait := claimWait{c: c, journal: journal, absent: absent[journal]}
		if !wait.run(ctx) && wait.mayGoOn(window) {
			return c.homes.HolderUnavailable(errClaimsOnTheirWay)
		}
		if !errors.Is(ctx.Err(), context.Canceled) { // else the worker has left
			wait.warnOfRunning()
		}
	}
	return nil
}

// hasLoadedAll reports whether this balancer has the tasks of every journal, as of the last beat.
func (c *Cluster) hasLoadedAll() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	isMissing := func(j task.JournalInfo) bool { return !c.held[j.ID] }
	return c.own != 0 && !slices.ContainsFunc(c.journals, isMissing)
}

// absentByJournal returns the claims of the tasks that are unfinished, and that the dispatcher lacks.
func (c *Cluster) absentByJournal(ctx context.Context, claims []dispatch.Claim) map[uint32][]dispatch.Claim {
	byID := map[string][]dispatch.Claim{}
	for _, claim := range claims {
		if task.CheckID(claim.TaskID) == nil && !c.local.Holds(claim.TaskID) {
			byID[claim.TaskID] = append(byID[claim.TaskID], claim)
		}
	}
	absent := map[uint32][]dispatch.Claim{}
	for page := range slices.Chunk(slices.Sorted(maps.Keys(byID)), claimPage) {
		records, err := c.store.GetMany(ctx, page)
		if err != nil { // nothing can be adopted either, and submitted tasks need the worker
			break
		}
		for i := range records {
			if r := &records[i]; !r.State.Terminal() {
				absent[r.Journal.ID] = append(absent[r.Journal.ID], byID[r.ID]...)
			}
		}
	}
	return absent
}

// claimWait is the wait of one registration for its tasks in one journal.
type claimWait struct {
	c       *Cluster
	journal uint32
	absent  []dispatch.Claim // of the tasks that were not seen in the dispatcher yet

	asked       string // the holder that was last asked for its phase
	holderStops bool   // that holder has answered that it stops
}

// run returns true when the tasks are here or not worth the wait, and false when ctx ends.
func (w *claimWait) run(ctx context.Context) (decided bool) {
	question, answers := w.c.questions.Open(1)
	defer w.c.questions.Close(question)
	check := time.NewTicker(claimCheck)
	defer check.Stop()
	for !w.isOver() {
		if adopted, _ := w.c.journalState(w.journal); !adopted {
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

// isWorthIt reports whether to keep waiting after the holder has answered.
func (w *claimWait) isWorthIt(holder *load) bool {
	if holder.keepsItsTasks() { // it runs them again soon, so their cancels and results must not wait
		return false
	}
	// A success is forwarded to the holder, and its worker may be about to exit.
	drainLasts := holder.Totals.Running > 0
	return !drainLasts || slices.ContainsFunc(w.absent, isRunning)
}

// mayGoOn reports whether the tasks are known to be on their way, so that the worker should wait once more.
func (w *claimWait) mayGoOn(claimWindow time.Duration) bool {
	adopted, _ := w.c.journalState(w.journal)
	journal := w.c.holder(w.journal)
	givenBack := journal.ID != 0 && journal.Holder == ""
	switch {
	case w.holderStops: // its drain timeout is the limit
		return true
	case adopted, givenBack, w.c.replacesAnother():
		return w.c.slowAdoptions.age(w.c, w.journal) < claimWindow
	}
	return false
}

// warnOfRunning logs that the dispatcher is about to cancel handlers, if that is so.
func (w *claimWait) warnOfRunning() {
	if w.isOver() {
		return
	}
	if i := slices.IndexFunc(w.absent, isRunning); i >= 0 {
		w.c.log.Warn("a worker has come with running tasks of another balancer; they are cancelled, and start again",
			"balancer", w.c.holderName(w.journal), "task_id", w.absent[i].TaskID)
	}
}

// isOver reports whether the dispatcher has all of the tasks that it will get.
func (w *claimWait) isOver() bool {
	for len(w.absent) > 0 && w.c.local.Holds(w.absent[0].TaskID) {
		w.absent = w.absent[1:]
	}
	_, loaded := w.c.journalState(w.journal)
	return len(w.absent) == 0 || loaded || w.c.local.Info().Draining
}

// ask asks each holder of the journal once for its load, which has its phase.
func (w *claimWait) ask(ctx context.Context, holder string, question uint64) {
	if holder == "" || holder == w.asked {
		return
	}
	w.asked, w.holderStops = holder, false
	// After a failure the holder counts as silent.
	_ = w.c.send(ctx, w.journal, mail.AskLoad, message{From: w.c.ownJournal(), Question: question})
}

// slowAdoptions limits how long workers are refused because of one journal. It may never fit, or never load.
type slowAdoptions struct {
	mu    sync.Mutex
	since map[task.Journal]time.Time // by the journal's epoch, which rises when its claim window begins
}

// age returns the time since it was first called for the present epoch of a journal.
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
