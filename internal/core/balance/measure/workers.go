package measure

import (
	"slices"
	"time"
)

// The workers of a function are compared by its recent attempts: those of the present round and the one before. A
// round ends by time and by count, so that a pool with few or long tasks has enough of them to compare.

const (
	shortestRound     = 15 * time.Second
	attemptsPerWorker = 8 // in a round, at least
)

// Rounds divides the attempts of one function into rounds.
type Rounds struct {
	number            uint32
	began             time.Time // of the present round; zero before the first attempt
	previous, present int64     // attempts
}

// Add counts an attempt that has ended in a pool of so many workers.
func (r *Rounds) Add(now time.Time, workers int) {
	if r.began.IsZero() {
		r.began = now
	}
	if r.present >= int64(attemptsPerWorker*workers) && now.Sub(r.began) >= shortestRound {
		*r = Rounds{number: r.number + 1, began: now, previous: r.present}
	}
	r.present++
}

// Attempts returns the number of recent attempts, including those of workers that have left.
func (r *Rounds) Attempts() int64 { return r.previous + r.present }

// Work sums up some attempts of one function at one worker.
type Work struct {
	Attempts, Errors uint32
	// Timed counts those whose time shows the worker's speed, and Ran sums their times.
	Timed uint32
	Ran   time.Duration
}

func (w Work) plus(o Work) Work {
	return Work{Attempts: w.Attempts + o.Attempts, Errors: w.Errors + o.Errors, Timed: w.Timed + o.Timed, Ran: w.Ran + o.Ran}
}

// MeanRun returns the mean time of the timed attempts; 0 if there are none.
func (w Work) MeanRun() time.Duration { return w.Ran / time.Duration(max(w.Timed, 1)) }

// ErrorShare returns the share of the attempts that were errors, from 0 to 1.
func (w Work) ErrorShare() float64 { return float64(w.Errors) / float64(max(w.Attempts, 1)) }

// RecentWork holds a worker's part of its function's Rounds.
type RecentWork struct {
	round             uint32 // the one that present counts
	previous, present Work
}

// Add counts an attempt, after Rounds.Add has counted it.
func (r *RecentWork) Add(rounds *Rounds, attempt Work) {
	r.advance(rounds)
	r.present = r.present.plus(attempt)
}

// Sum returns the worker's recent attempts.
func (r *RecentWork) Sum(rounds *Rounds) Work {
	r.advance(rounds)
	return r.previous.plus(r.present)
}

func (r *RecentWork) advance(rounds *Rounds) {
	switch rounds.number - r.round {
	case 0:
	case 1:
		*r = RecentWork{round: rounds.number, previous: r.present}
	default:
		*r = RecentWork{round: rounds.number}
	}
}

// Median describes the median worker of a pool. Of two in the middle it takes the better, so that one of only two
// workers can stand out.
type Median struct {
	Run        time.Duration // 0 if no worker has a timed attempt
	ErrorShare float64
}

// MedianOf returns the medians of the workers that have had attempts.
func MedianOf(workers []Work) (m Median) {
	var runs []time.Duration
	var errorShares []float64
	for _, w := range workers {
		if w.Timed > 0 {
			runs = append(runs, w.MeanRun())
		}
		if w.Attempts > 0 {
			errorShares = append(errorShares, w.ErrorShare())
		}
	}
	if len(runs) > 0 {
		slices.Sort(runs)
		m.Run = runs[(len(runs)-1)/2]
	}
	if len(errorShares) > 0 {
		slices.Sort(errorShares)
		m.ErrorShare = errorShares[(len(errorShares)-1)/2]
	}
	return m
}

const (
	slowFactor = 2.5
	// slowEvidence is how many of the median's runs a slow worker's attempts must have taken together. So one long
	// task shows little, unless it was very long.
	slowEvidence = 8
	// noticeableDelay is more than the networks to the workers of one pool usually differ.
	noticeableDelay = 10 * time.Millisecond

	fewErrors = 2
)

// IsSlow reports whether a worker takes far longer than the median one.
func (m Median) IsSlow(w Work) bool {
	if m.Run == 0 || w.MeanRun()-m.Run < noticeableDelay {
		return false
	}
	return m.Times(w) >= slowFactor && w.Ran/slowEvidence >= m.Run
}

// Times returns a worker's mean run time as a multiple of the median; 0 if one of them is unknown.
func (m Median) Times(w Work) float64 {
	if m.Run == 0 {
		return 0
	}
	return float64(w.MeanRun()) / float64(m.Run)
}

// ErrsOften reports whether a worker has a far larger share of errors than the median one.
func (m Median) ErrsOften(w Work) bool {
	return w.Errors > fewErrors && w.ErrorShare() > 2*m.ErrorShare+0.1
}
