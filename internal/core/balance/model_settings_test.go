package balance

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

// This file models the settings Balance and MaxWait. It does not know the hash, only that the ranks of a key are fixed.

// modelSettings are the settings of the functions, and count how often they have decided something.
type modelSettings struct {
	of       map[string]task.FunctionLimits // by function; without zero ones
	outranks map[rankPair]bool

	lessBusy, ranked, ended int
}

// rankPair says that a key ranks one worker before another.
type rankPair struct{ key, before, after string }

func newModelSettings() modelSettings {
	return modelSettings{of: map[string]task.FunctionLimits{}, outranks: map[rankPair]bool{}}
}

// changeSettings gives a function random settings.
func (x *schedule) changeSettings() {
	l := task.FunctionLimits{Balance: task.Balance(x.pick(3))}
	if x.pick(2) == 0 {
		l.MaxWait = time.Duration(1+x.pick(500)) * time.Millisecond
	}
	x.setSettings(scheduleFunctions[x.pick(3)], l)
}

func (x *schedule) setSettings(function string, l task.FunctionLimits) {
	x.note("limit %s: balance %d, max-wait %v", function, l.Balance, l.MaxWait)
	x.model.settings.of[function] = l
	if l.IsZero() {
		delete(x.model.settings.of, function)
	}
	delete(x.model.taskCounts, function)
	x.s.LimitFunction(x.model.now, function, l)
}

// maxWaitEnd returns when j ends unless it is assigned; zero for never.
func (b *model) maxWaitEnd(j *job) time.Time {
	limit := b.settings.of[j.t.Function].MaxWait
	if limit == 0 || j.attempt > 0 || j.state.Terminal() {
		return time.Time{}
	}
	return j.accepted.Add(limit)
}

func (b *model) waitedTooLong(j *job) bool {
	end := b.maxWaitEnd(j)
	return !end.IsZero() && !end.After(b.now)
}

func (b *model) endLongWait(j *job) {
	b.settings.ended++
	b.end(j, task.Outcome{State: task.Expired, Failure: &task.Failure{Reason: task.ReasonTaskExpired}}, "")
}

// checkChoice verifies that no other session should have got a new task. It compares p only with sessions that nothing
// holds against.
func (b *model) checkChoice(j *job, p *modelSession) {
	isNew := j.attempt == 0 && j.fact == b.facts
	balance := b.settings.of[j.t.Function].Balance
	if !isNew || balance == task.RoundRobin {
		return
	}
	for _, other := range b.sessions {
		mayTake := other.freeFor(j.t.Function) && slices.Contains(other.offers, j.t.Function) && other.accepts(&j.t)
		if other == p || !mayTake || other.congested || other.hadSetback {
			continue
		}
		if balance == task.ByKey && j.t.Key != "" {
			b.checkRanks(j, p, other)
			continue
		}
		own, others := len(p.held)*other.slots, len(other.held)*p.slots
		if others < own && !other.joinedLate {
			b.fail("%s was assigned to %s, while %s is less busy", j.t.ID, p.worker, other.worker)
		}
		b.settings.lessBusy += btoi(own < others)
	}
}

func (b *model) checkRanks(j *job, chosen, other *modelSession) {
	mayBeTooBusy := len(other.held) >= 4
	if mayBeTooBusy || chosen.hadSetback { // a failing worker gets a task now and then
		return
	}
	if b.settings.outranks[rankPair{j.t.Key, other.worker, chosen.worker}] {
		b.fail("%s was assigned to %s, while its key ranks %s higher", j.t.ID, chosen.worker, other.worker)
	}
	b.settings.outranks[rankPair{j.t.Key, chosen.worker, other.worker}] = true
	b.settings.ranked++
}

func TestSimulation_RandomSettings_AreFollowed(t *testing.T) {
	lessBusy, ranked, ended, seeds := 0, 0, 0, testkit.Scale(150, 2000)
	for seed := range uint64(seeds) {
		x := newSchedule(rand.New(rand.NewPCG(seed, 9)).IntN)
		o := x.s.Options()
		o.MaxQueuedTasks, o.MaxFunctionQueuedTasks, o.MaxFunctionQueuedBytes, o.MaxBytes = 0, 0, 0, 0
		x.s, x.hasSettings = New(o), true
		x.model = newModel(x.s, start)
		for range 6 { // a policy needs workers to choose from
			x.join()
			x.checkState()
		}
		if report := x.run(250); report != "" {
			t.Fatalf("seed %d:\n%s", seed, report)
		}
		lessBusy += min(x.model.settings.lessBusy, 1)
		ranked += min(x.model.settings.ranked, 1)
		ended += min(x.model.settings.ended, 1)
	}
	t.Logf("of %d seeds, %d have compared loads, %d have compared ranks, and %d have reached a max-wait",
		seeds, lessBusy, ranked, ended)
	if min(lessBusy, ranked, ended) < seeds/10 {
		t.Error("too few seeds have reached each setting")
	}
}
