// Package gate enforces the limits of a function, or of one of its keys: how many attempts run at a time,
// and how many begin in a period.
//
//	if !g.Closed(rule) {
//		g.Begin()
//		timers.TakeToken(now, g, rule, owner, task)
//	}
//	g.End()   // when the attempt has ended
//
// A gate without a token opens only through Timers.
package gate

import (
	"math"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/task"
)

// Rule is the limits of a function as a whole, or those of each of its keys.
type Rule struct {
	// MaxRunning is how many attempts may run at a time; 0: any number.
	MaxRunning int
	// Alone lets one attempt run at a time, as in a line. Unlike MaxRunning, it never refuses a task.
	Alone bool

	interval  time.Duration // between two tokens; 0: no limit
	tolerance time.Duration // the time to earn the burst, less one token
}

// NewRule returns the rule with these limits. Zero limits nothing.
func NewRule(maxRunning int, r task.Rate) Rule {
	tolerance := time.Duration(r.EffectiveBurst()-1) * r.Interval()
	return Rule{MaxRunning: maxRunning, interval: r.Interval(), tolerance: tolerance}
}

// RefillTime returns how long an empty bucket takes to become full.
func (r *Rule) RefillTime() time.Duration { return r.tolerance + r.interval }

// Gate is the use of a rule by a function or a key. While it is closed, no task behind it is assigned.
// The zero Gate is unused, with a full bucket.
//
// The rate is the generic cell rate algorithm (ITU-T I.371): a token bucket that consists of one time.
// Each attempt takes a token.
type Gate struct {
	fullAt    time.Time // when the bucket is full again
	running   int32     // the calls of Begin without one of End
	timer     int32     // its place in Timers, from 1; 0 only if the bucket is full
	lastTaker uint32    // identifies the task that took the latest token; 0 after a refund
	throttled bool      // there is no token, so it has a timer
}

// Begin counts an attempt, even beyond the limit.
func (g *Gate) Begin() { g.running++ }

// End undoes Begin.
func (g *Gate) End() { g.running-- }

// Running returns how many attempts have begun and not ended.
func (g *Gate) Running() int { return int(g.running) }

// Refilling reports whether the bucket lacks tokens. A new Gate would then allow more than this one.
func (g *Gate) Refilling() bool { return g.timer != 0 }

// Closed reports whether no attempt may begin.
func (g *Gate) Closed(r *Rule) bool {
	return g.throttled || r.MaxRunning > 0 && g.Running() >= r.MaxRunning || r.Alone && g.running > 0
}

// TokenIn returns how long a task must wait for its token if others take theirs first.
func (g *Gate) TokenIn(now time.Time, r *Rule, others int) time.Duration {
	if r.interval == 0 {
		return 0
	}
	return max(0, clock.Plus(g.untilFull(now), clock.Times(r.interval, float64(others)))-r.tolerance)
}

func (g *Gate) untilFull(now time.Time) time.Duration { return clock.Later(g.fullAt, now).Sub(now) }

// Excess returns how many attempts must end before a task may run, if others run first.
func (g *Gate) Excess(r *Rule, others int) int {
	if r.MaxRunning == 0 {
		return 0
	}
	return max(0, g.Running()+others+1-r.MaxRunning)
}

// Room returns how many further attempts a rule lets run beside the present ones, if each takes so long.
// For a rate, that is its tokens, or what it keeps busy in the long run.
func (g *Gate) Room(now time.Time, r *Rule, takes time.Duration) int {
	most := math.MaxInt32
	if r.interval > 0 {
		tokens := int((r.RefillTime() - g.untilFull(now)) / r.interval)
		most = max(g.Running()+tokens, int(min(takes/r.interval, math.MaxInt32)))
	}
	if r.MaxRunning > 0 {
		most = min(most, r.MaxRunning)
	}
	if r.Alone {
		most = min(most, 1)
	}
	return max(most-g.Running(), 0)
}

// Convert adapts the bucket to a new rule. It lacks as many tokens as before, so that a change of the
// limits allows no extra burst. Call Timers.Update afterwards.
func (g *Gate) Convert(now time.Time, from, to *Rule) {
	if !g.fullAt.After(now) {
		return
	}
	refill := g.fullAt.Sub(now)
	if from.interval != to.interval {
		refill = clock.Times(to.interval, float64(refill)/float64(max(from.interval, 1)))
	}
	g.fullAt = now.Add(min(refill, to.RefillTime()))
}
