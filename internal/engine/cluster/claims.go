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

var errClaimsOnTheirWay = errors.New("the tasks that this worker runs are still being adopted; register again")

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
		onTheirWay := wait.run(ctx)
		if onTheirWay && c.slowAdoptions.age(c, journal) < window {
			return c.homes.HolderUnavailable(errClaimsOnTheirWay)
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

// absentByJournal returns the IDs of the claimed tasks that are unfinished, and that the dispatcher lacks.
func (c *Cluster) absentByJournal(ctx context.Context, claims []dispatch.Claim) map[uint32][]string {
	var ids []string
	for _, claim := range claims {
		if task.CheckID(claim.TaskID) == nil && !c.local.Holds(claim.TaskID) {
			ids = append(ids, claim.TaskID)
		}
	}
	slices.Sort(ids)
	absent := map[uint32][]string{}
	for page := range slices.Chunk(slices.Compact(ids), claimPage) {
		records, err := c.store.GetMany(ctx, page)
		if err != nil { // nothing can be adopted either, and submitted tasks need the worker
			break
		}
		for i := range records {
			if r := &records[i]; !r.State.Terminal() {
				absent[r.Journal.ID] = append(absent[r.Journal.ID], r.ID)
			}
		}
	}
	return absent
}

// claimWait is the wait of one registration for its tasks in one journal.
type claimWait struct {
	c       *Cluster
	journal uint32
	absent  []string // the tasks that were not seen in the dispatcher yet

	asked       string // the holder that was last asked for its phase
	holderStops bool   // that holder has answered that it stops
}

// run returns when the tasks are here, when they will not come, or when ctx ends. In the last case, it reports
// whether they are known to be on their way.
func (w *claimWait) run(ctx context.Context) (onTheirWay bool) {
	question, answers := w.c.questions.Open(1)
	defer w.c.questions.Close(question)
	check := time.NewTicker(claimCheck)
	defer check.Stop()
	for !w.isOver() {
		adopted, _ := w.c.journalState(w.journal)
		journal := w.c.holder(w.journal)
		if !adopted {
			w.c.hurryBeats(2 * hurriedInterval)
			w.ask(ctx, journal.Holder, question)
		}
		select {
		case m := <-answers:
			// A holder that stays runs the tasks again soon, so their cancels and results must not wait.
			if m.Load == nil || m.Load.keepsItsTasks() {
				return false
			}
			w.holderStops = m.Load.Phase == stopping
		case <-check.C:
		case <-ctx.Done():
			givenBack := journal.ID != 0 && journal.Holder == ""
			return adopted || givenBack || w.holderStops
		}
	}
	return false
}

// isOver reports whether the dispatcher has all of the tasks that it will get.
func (w *claimWait) isOver() bool {
	for len(w.absent) > 0 && w.c.local.Holds(w.absent[0]) {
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
