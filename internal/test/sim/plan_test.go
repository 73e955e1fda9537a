package sim

import (
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"reparto/client/admin"
	"reparto/internal/server"
)

// dice are the choices of one actor. They depend on the seed, the actor's name and the number of
// its earlier choices, and on no other goroutine.
type dice struct{ *rand.Rand }

func diceOf(seed uint64, actor string) dice {
	h := fnv.New64a()
	_, _ = h.Write([]byte(actor))
	return dice{rand.New(rand.NewPCG(seed, h.Sum64()))}
}

func (d dice) chance(percent int) bool { return d.IntN(100) < percent }

func (d dice) between(least, most time.Duration) time.Duration {
	return (least + time.Duration(d.Int64N(int64(most-least)+1))).Truncate(time.Millisecond)
}

func pick[T any](d dice, from ...T) T { return from[d.IntN(len(from))] }

// some returns each element with a chance that it chooses too, so that some seeds press a few
// elements hard.
func some[T any](d dice, from []T) (chosen []T) {
	percent := pick(d, 20, 40, 70)
	for _, v := range from {
		if d.chance(percent) {
			chosen = append(chosen, v)
		}
	}
	return chosen
}

// A feature is a kind of load.
type feature string

const (
	submits       feature = "submits"
	priorities    feature = "priorities"
	delays        feature = "delays"
	deadlines     feature = "deadlines"
	failures      feature = "failures"
	longHandlers  feature = "long handlers" // some of which outlast their contexts
	graphs        feature = "graphs"
	callbacks     feature = "callbacks"
	ticks         feature = "schedules"
	output        feature = "output"
	owners        feature = "owners"
	backlogs      feature = "backlogs"
	reminders     feature = "reminders"  // tasks that are due after the end, and only take room
	probes        feature = "probes"     // plain calls whose duration counts
	runs          feature = "runs"       // steps, sleeps and children
	questions     feature = "questions"  // manual tasks
	repeats       feature = "repeats"    // of acknowledged tasks, and other tasks with their IDs
	ballast       feature = "ballast"    // reminders that stay in memory; those of two balancers don't fit into one
	surges        feature = "surges"     // nearly all tasks are delayed, and many are due at once
	floods        feature = "floods"     // one key and one owner have a backlog, and the others need their turns
	lateSaves     feature = "late saves" // of attempts that have ended
	newTimes      feature = "new times"  // for tasks that wait for theirs
	signals       feature = "signals"    // also timeouts, pages and clean-ups; it needs runs
	peeks         feature = "peeks"      // reads of a task during the write of its outcome
	options       feature = "options"    // that few tasks have, such as a number of attempts, metadata, or no key
	uniques       feature = "unique tasks"
	newLives      feature = "new lives"      // of runs that begin again
	repeatedSteps feature = "repeated steps" // retries that call a failed step again
	rushes        feature = "rushes"         // of tasks with priorities and deadlines, beyond a quota
	slowDisk      feature = "slow disk"
	smallWrites   feature = "small writes" // as after timeouts: each write is divided as far as its changes allow
	replicas      feature = "replicas"     // see plan.Replicas
	deploys       feature = "deploys"      // see deploys_test.go
	rolls         feature = "rolls"        // see rolls_test.go
	merges        feature = "merges"       // see merges_test.go
	streams       feature = "streams"      // see streams_test.go
	relays        feature = "relays"       // see relays_test.go
	lostHolders   feature = "lost holders" // see lost_holders_test.go; only the theme "cancels" has it
)

// featureShares has the percentage of the plans that draw each feature. Themes add to that. Each feature has dice of
// its own, so that a new one leaves the rest of each plan as it is.
var featureShares = map[feature]int{
	submits: 40, priorities: 50, delays: 40, deadlines: 40, failures: 40, longHandlers: 30, graphs: 40, callbacks: 40,
	ticks: 40, output: 40, owners: 50, backlogs: 30, reminders: 40, probes: 40, runs: 25, questions: 35, repeats: 70,
	floods: 30, lateSaves: 35, newTimes: 35, signals: 25, peeks: 35, options: 35, uniques: 45, newLives: 25,
	repeatedSteps: 60, slowDisk: 20, replicas: 10, setbacks: 10, ballast: 3, surges: 3, rushes: 75,
	deploys: 15, rolls: 25, smallWrites: 60, merges: 8, streams: 35, relays: 30,
}

// The functions. Each of the last five has the limits that its name says.
const (
	plain     = "plain"
	callback  = "callback"
	tick      = "tick"
	limited   = "limited"
	strict    = "strict"
	latest    = "latest"
	debounced = "debounced"
	first     = "first"
)

// A plan is all that a seed decides before its world starts. A limit of 0 is the default.
type plan struct {
	Seed       uint64
	Balancers  int // see sharesStore
	Link       bool
	Replicas   bool // each worker dies together with the balancer that it serves
	OneAddress bool // see server.Cluster
	Workers    []workerPlan
	Features   []feature
	Functions  []string // of the callers' tasks
	Actions    []actionKind
	Faults     []faultKind
	Keys       int
	LongShare  int // percent of the tasks that have long handlers
	Theme      string
	Exclusive  bool // the workers declare that retries wait for the earlier handler

	// Faults begin during FaultTime, at most FaultsApart from each other. AimedShare percent of them
	// wait for a point.
	FaultTime, FaultsApart, LongestFault time.Duration
	AimedShare                           int

	MaxWarm, MaxDurable, MaxQueued, MaxResident, MaxPayload, MaxKeys, Quota int
	MaxMemory                                                               int
	MaxTaskOutput, MaxOutputMemory, MaxEnqueueBytes, MaxReads, PageSize     int

	Lease, Heartbeat, ClaimWindow, DrainTimeout, Retention, FailedRetention time.Duration
	StoreLatency, Skew, ReconnectWindow                                     time.Duration

	Limits map[string]admin.FunctionLimits
}

// workerPlan describes a worker. It serves the balancer with the number Serves, or all, or the one
// that the proxy chooses.
type workerPlan struct {
	Serves, Slots, Prefetch int
	DrainTimeout            time.Duration
}

const (
	everyBalancer = -1
	anyBalancer   = -2
)

// loadTime is how long callers, the operator and the faults go on.
const loadTime = 90 * time.Second

func planOf(seed uint64) *plan {
	d := diceOf(seed, "plan")
	p := &plan{Seed: seed, Balancers: pick(d, 1, 1, 1, 2, 2, 2, 3, 3, 3, 5), Keys: pick(d, 1, 2, 4, 30)}
	p.Link = p.Balancers > 1 && d.chance(30)
	p.Actions, p.Faults = some(d, allActions), some(d, allFaults)
	for _, f := range slices.Sorted(maps.Keys(featureShares)) {
		if diceOf(seed, "has "+string(f)).chance(featureShares[f]) {
			p.Features = append(p.Features, f)
		}
	}
	if p.Functions = some(d, []string{plain, limited, strict, latest, debounced}); len(p.Functions) == 0 {
		p.Functions = []string{plain, pick(d, limited, strict, latest, debounced)}
	}
	p.LongShare = pick(d, 12, 40)
	p.Exclusive = diceOf(seed, "exclusive").chance(60)
	p.chooseWorkers(diceOf(seed, "workers"))
	p.chooseLimits(diceOf(seed, "limits"))
	p.chooseFaultTimes(diceOf(seed, "fault times"))
	turn := int(seed % uint64(len(themes)+plansWithoutTheme))
	if turn < len(themes) {
		p.press(d, themes[turn])
	}
	if diceOf(seed, first).chance(25) {
		p.Functions = append(p.Functions, first)
	}
	p.fitFeatures(diceOf(seed, "features"))
	p.chooseFunctionLimits(diceOf(seed, "functions"))
	p.chooseBalancing(diceOf(seed, "balancing"))
	return p
}

// fitFeatures gives the features what they need, and removes those that the plan can't have.
func (p *plan) fitFeatures(d dice) {
	if p.has(setbacks) {
		p.addSetbacks(d)
		p.remove(newLives) // their check needs every acknowledged signal
	}
	if p.has(merges) {
		p.addMerges(diceOf(p.Seed, string(merges)))
	}
	if p.has(signals) {
		p.Features = append(p.Features, runs)
		p.Actions = append(p.Actions, cancelAll) // so that it meets clean-ups
	}
	if p.has(ballast) && p.MaxWarm == 0 {
		p.MaxWarm = 64
	}
	if p.has(rushes) && d.chance(50) {
		p.Features, p.Quota = append(p.Features, owners), 30
	}
	if p.has(surges) { // with the tiny pages of a small memory, no limit on time would hold
		p.remove(slowDisk)
	}
	if p.has(slowDisk) {
		p.StoreLatency = pick(d, 100*time.Millisecond, 200*time.Millisecond)
	}
	if p.StoreLatency > 0 { // the checks of times allow a write the time of one call
		p.remove(smallWrites)
	}
	if p.has(replicas) {
		p.moveWorkersInside(d)
	}
	if p.has(replicas) || p.has(setbacks) || p.has(ballast) || p.has(merges) { // they need their balancers
		p.remove(deploys)
	}
	if p.has(deploys) {
		p.addDeploys(d)
	}
	if p.has(lostHolders) {
		p.fitLostHolders(d)
	}
	if slices.ContainsFunc([]feature{replicas, setbacks, ballast, merges, deploys, lostHolders}, p.has) {
		p.remove(rolls)
	}
	if p.has(rolls) {
		p.addRolls(diceOf(p.Seed, "plan of rolls"))
	}
	if !p.keepsTasks() {
		p.remove(repeats)
	}
}

func (p *plan) remove(f feature) {
	p.Features = slices.DeleteFunc(p.Features, func(o feature) bool { return o == f })
}

// moveWorkersInside makes the balancers replicas, with a worker inside all but the third.
func (p *plan) moveWorkersInside(d dice) {
	p.Replicas, p.Link, p.Workers = true, p.Balancers > 1, nil
	for b := range p.Balancers {
		if b != 2 {
			p.Workers = append(p.Workers, workerPlan{Serves: b, Slots: pick(d, 4, 16)})
		}
	}
	p.Faults = append(p.Faults, killBalancer, killBalancer)
}

// chooseWorkers gives every balancer a worker, directly or by the link.
func (p *plan) chooseWorkers(d dice) {
	add := func(serves int) {
		p.Workers = append(p.Workers, workerPlan{serves, pick(d, 1, 2, 4, 16), pick(d, 0, 0, 2), pick(d, time.Second, 5*time.Second, 40*time.Second)})
	}
	switch {
	case p.Link && d.chance(50):
		add(0)
	case d.chance(70):
		add(everyBalancer)
	default:
		for b := range p.Balancers {
			add(b)
		}
	}
	for range d.IntN(3) {
		add(pick(d, everyBalancer, everyBalancer, anyBalancer))
	}
}

// chooseFaultTimes lets the faults of most plans end before the load, which the checks then judge strictly.
func (p *plan) chooseFaultTimes(d dice) {
	const s = time.Second
	p.FaultTime, p.FaultsApart = pick(d, 30*s, 50*s, loadTime), pick(d, 8*s, 20*s, 40*s)
	p.LongestFault, p.AimedShare = pick(d, 10*s, longestDowntime), pick(d, 0, 50, 100)
}

func (p *plan) chooseLimits(d dice) {
	const s = time.Second
	p.MaxWarm, p.MaxDurable, p.MaxQueued = pick(d, 0, 12, 24, 60), pick(d, 0, 0, 0, 40, 200), pick(d, 0, 0, 4)
	p.MaxResident, p.MaxPayload, p.MaxKeys = pick(d, 0, 1, 512), pick(d, 0, 4<<10), pick(d, 0, 0, 0, 10)
	p.MaxMemory = pick(diceOf(p.Seed, "memory"), 1<<30, 1<<30, 512<<10, 64<<10)
	p.MaxTaskOutput, p.MaxOutputMemory = pick(d, 0, 16<<10), pick(d, 0, 0, 32<<10)
	p.MaxEnqueueBytes, p.MaxReads, p.PageSize, p.Quota = pick(d, 0, 0, 2<<10), pick(d, 0, 1), pick(d, 1000, 1000, 50), pick(d, 0, 30)
	p.Lease, p.Heartbeat = pick(d, 4*s, 8*s, 15*s), pick(d, 2*s, 2*s, 10*s)
	p.ClaimWindow, p.DrainTimeout = pick(d, 5*s, 20*s), pick(d, s, 5*s, 30*s)
	p.Retention, p.FailedRetention = pick(d, 24*time.Hour, 24*time.Hour, 30*s), pick(d, 0, 48*time.Hour)
	p.ReconnectWindow = pick(d, 0, 0, -1, 5*s)
	p.StoreLatency = pick(d, 0, time.Millisecond, 20*time.Millisecond)
	if p.Balancers > 1 {
		p.Skew = pick(d, 0, 0, 300*time.Millisecond)
	}
}

func chooseRate(d dice) admin.Rate {
	return admin.Rate{Count: pick(d, 2, 10), Per: time.Second, Burst: pick(d, 1, 5)}
}

// chooseCaps returns limits on running tasks and on rates, any of which may be missing.
func chooseCaps(d dice) admin.FunctionLimits {
	l := admin.FunctionLimits{MaxRunning: pick(d, 0, 1, 3), KeyMaxRunning: pick(d, 0, 1, 2)}
	if d.chance(40) {
		l.Rate = chooseRate(d)
	}
	if d.chance(40) {
		l.KeyRate = chooseRate(d)
	}
	if d.chance(25) {
		l.KeyMaxRunningFor = []admin.KeyMaxRunning{{Pattern: specialKey, MaxRunning: pick(d, 0, 1, 3)}}
	}
	return l
}

// specialKey may have a limit of its own.
const specialKey = "k0"

// keyMaxRunning returns how many tasks of a key may run at a time; 0: any number.
func (p *plan) keyMaxRunning(l line) int {
	limits := p.Limits[l.function]
	switch {
	case l.function == strict || l.function == debounced || l.function == first:
		return 1
	case l.key == specialKey && len(limits.KeyMaxRunningFor) > 0:
		return limits.KeyMaxRunningFor[0].MaxRunning
	}
	return limits.KeyMaxRunning
}

func (p *plan) chooseFunctionLimits(d dice) {
	capped := chooseCaps(d)
	capped.Scope = pick(d, admin.ScopeBalancer, admin.ScopeCluster)
	capped.OnLimit = pick(d, admin.Wait, admin.Wait, admin.Wait, admin.Refuse)
	if capped.MaxRunning+capped.KeyMaxRunning == 0 {
		capped.Rate = chooseRate(d)
	}
	replacing := pick(d, admin.FunctionLimits{KeyMaxRunning: 1}, chooseCaps(d))
	replacing.OnLimit, replacing.Scope = admin.KeepLatest, admin.ScopeCluster
	ordered := admin.FunctionLimits{KeyOrder: admin.StrictOrder, MaxRunning: pick(d, 0, 0, 2)}
	if d.chance(20) {
		ordered.KeyRate = chooseRate(d)
	}
	all := map[string]admin.FunctionLimits{
		limited:   capped,
		first:     {OnLimit: admin.KeepFirst},
		strict:    ordered,
		latest:    replacing,
		debounced: {KeyDebounce: pick(d, 500*time.Millisecond, 5*time.Second), KeyDebounceMax: pick(d, 0, 8*time.Second)},
	}
	p.Limits = map[string]admin.FunctionLimits{}
	for name, limits := range all {
		if slices.Contains(p.Functions, name) {
			p.Limits[name] = limits
		}
	}
}

func (p *plan) has(f feature) bool { return slices.Contains(p.Features, f) }

// options returns the limits of each balancer.
func (p *plan) options() (o server.Options) {
	o.Cluster.Lease, o.DrainTimeout, o.API.MaxEnqueueBytes = p.Lease, p.DrainTimeout, p.MaxEnqueueBytes
	o.Cluster.OneAddress = p.OneAddress
	d, b := &o.Dispatch, &o.Dispatch.Balance
	d.Heartbeat, d.ClaimWindow, d.DefaultRetention, d.MaxPayload, d.MaxReads = p.Heartbeat, p.ClaimWindow, p.Retention, p.MaxPayload, p.MaxReads
	d.ReconnectWindow = p.ReconnectWindow
	if p.has(smallWrites) {
		d.MaxWriteCost = 1
	}
	d.Output.MaxTask, d.Output.MaxMemory = p.MaxTaskOutput, p.MaxOutputMemory
	b.MaxWarmTasks, b.MaxDurableTasks, b.MaxFunctionQueuedTasks = p.MaxWarm, p.MaxDurable, p.MaxQueued
	b.MaxMemory, b.SharedFate = p.MaxMemory, p.Replicas
	b.MaxResident, b.MaxKeys, b.FailedRetention = p.MaxResident, p.MaxKeys, p.FailedRetention
	return o
}

// skewOf returns how far the clock of a balancer is ahead.
func (p *plan) skewOf(balancer string) time.Duration {
	const unnoticed = 100 * time.Millisecond // a balancer takes its clock to be right within this
	skew := diceOf(p.Seed, balancer).between(-p.Skew, p.Skew)
	if skew.Abs() < unnoticed {
		return 0
	}
	return skew
}

// tolerance is how far apart the times of two balancers can be.
func (p *plan) tolerance() time.Duration { return 2*p.Skew + 10*time.Millisecond }

// silence is how long one side of a session may hear nothing before it gives the session up.
func (p *plan) silence() time.Duration { return 3*p.Heartbeat + p.Heartbeat/4 }

func (p *plan) String() string { return fmt.Sprintf("%+v", *p) }
