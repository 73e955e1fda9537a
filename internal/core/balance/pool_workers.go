package balance

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"reparto/internal/core/balance/measure"
)

// Concern is why a worker stands out from its pool. A higher one is worse.
type Concern uint8

// The concerns, with their numbers in the API. Only IsFailing has an effect on the worker's tasks.
const (
	NoConcern Concern = iota
	IsSlow            // see measure.Median.IsSlow
	ErrsOften         // see measure.Median.ErrsOften
	IsStuck           // a handler of the function has outlived its attempt
	IsFailing         // see FailingWorkers
)

// WorkerFigures compares a worker with the others of one function, by its recent attempts (measure.Rounds).
type WorkerFigures struct {
	Function string
	measure.Work
	// Share is its part of the function's recent attempts, from 0 to 1.
	Share float64
	// TimesMedian is its mean run time as a multiple of the median worker's; 0 if one of them is unknown.
	TimesMedian float64
	Concern     Concern
	LastError   *RecentError // nil if it has had none
}

// RecentError is an error that happened some time ago.
type RecentError struct {
	measure.Error
	Ago time.Duration
}

// Rank has what orders workers from the worst to the best.
type Rank struct {
	Concern                 Concern
	ErrorShare, TimesMedian float64
}

// Compare returns a negative number if r is worse than other. Workers without a concern are equal, so that their
// order does not change with each task.
func (r Rank) Compare(other Rank) int {
	switch {
	case r.Concern != other.Concern:
		return cmp.Compare(other.Concern, r.Concern)
	case r.Concern == NoConcern:
		return 0
	case r.Concern == IsSlow:
		return cmp.Compare(other.TimesMedian, r.TimesMedian)
	default:
		return cmp.Compare(other.ErrorShare, r.ErrorShare)
	}
}

func (w *WorkerFigures) rank() Rank { return Rank{w.Concern, w.ErrorShare(), w.TimesMedian} }

const (
	// maxFiguresPerWorker limits SessionInfo.Recent.
	maxFiguresPerWorker = 20
	// medianSample is how many workers of a larger pool give its median, since each page of a listing needs it again.
	medianSample = 101
)

// poolView computes the figures of workers at one moment.
type poolView struct {
	pools   *Pools
	now     time.Time
	medians map[*function]measure.Median // those that were needed so far
}

func (p *Pools) view(now time.Time) *poolView {
	return &poolView{pools: p, now: now, medians: map[*function]measure.Median{}}
}

func (v *poolView) median(f *function) measure.Median {
	median, known := v.medians[f]
	if known {
		return median
	}
	var sample []measure.Work
	seen := 0
	for _, ses := range f.ring.Members {
		seen++
		if len(sample) < seen*medianSample/f.ring.Len() { // evenly spread over the ring
			sample = append(sample, ses.offerOf(f).record.work.Sum(&f.pool.rounds))
		}
	}
	median = measure.MedianOf(sample)
	v.medians[f] = median
	return median
}

// figures describes one offer of a session. stuck is the result of stuckFunctions.
func (v *poolView) figures(ses *Session, o *offer, stuck []string) WorkerFigures {
	f := o.fn
	w := WorkerFigures{Function: f.name, Work: o.record.work.Sum(&f.pool.rounds), LastError: v.pools.lastError(v.now, ses, o)}
	var median measure.Median
	if w.Attempts > 0 {
		median = v.median(f)
		w.Share = float64(w.Attempts) / float64(f.pool.rounds.Attempts())
		w.TimesMedian = median.Times(w.Work)
	}
	switch {
	case o.mark == workerFailing:
		w.Concern = IsFailing
	case slices.Contains(stuck, f.name):
		w.Concern = IsStuck
	case median.ErrsOften(w.Work):
		w.Concern = ErrsOften
	case median.IsSlow(w.Work):
		w.Concern = IsSlow
	}
	return w
}

// lastError returns the latest error of an offer, or nil.
func (p *Pools) lastError(now time.Time, ses *Session, o *offer) *RecentError {
	if !o.record.hasErred {
		return nil
	}
	groups := p.workerErrors.Of(now, subjectOf(ses, o))
	if len(groups) == 0 {
		return nil
	}
	return &RecentError{Error: groups[0].Latest, Ago: now.Sub(groups[0].Last)}
}

// stuckFunctions returns the functions of the session's stuck handlers.
func (ses *Session) stuckFunctions(now time.Time) (names []string) {
	for _, a := range ses.assignments {
		if !a.stuck(now) {
			continue
		}
		if _, name := a.names(); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// recent returns SessionInfo.Recent. If only is not nil, it returns at most the figures of that function.
func (v *poolView) recent(ses *Session, only *function) (all []WorkerFigures) {
	stuck := ses.stuckFunctions(v.now)
	for i := range ses.offers {
		o := &ses.offers[i]
		if only != nil && o.fn != only {
			continue
		}
		if w := v.figures(ses, o, stuck); w.Attempts > 0 || w.Concern != NoConcern || w.LastError != nil {
			all = append(all, w)
		}
	}
	slices.SortStableFunc(all, func(a, b WorkerFigures) int {
		return cmp.Or(a.rank().Compare(b.rank()), cmp.Compare(b.Attempts, a.Attempts))
	})
	return all[:min(len(all), maxFiguresPerWorker)]
}

// Workers describes up to limit workers of a function, the worst first, and returns how many there are. Each has
// the figures of that function in Recent, and no Running.
func (p *Pools) Workers(now time.Time, function string, limit int) (worst []SessionInfo, total int) {
	f := p.core.functions[function]
	if f == nil {
		return nil, 0
	}
	type row struct {
		session *Session
		figures WorkerFigures
	}
	view, rows := p.view(now), make([]*row, 0, f.ring.Len())
	for _, ses := range f.ring.Members {
		if !ses.remote() {
			rows = append(rows, &row{ses, view.figures(ses, ses.offerOf(f), ses.stuckFunctions(now))})
		}
	}
	slices.SortFunc(rows, func(a, b *row) int {
		return cmp.Or(a.figures.rank().Compare(b.figures.rank()), strings.Compare(a.session.WorkerID, b.session.WorkerID))
	})
	for _, r := range rows[:min(len(rows), limit)] {
		info := r.session.info(now)
		info.Recent = []WorkerFigures{r.figures}
		worst = append(worst, info)
	}
	return worst, len(rows)
}
