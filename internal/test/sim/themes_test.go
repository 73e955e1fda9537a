package sim

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// A theme is features, actions and faults that meet in one mechanism. Chance alone seldom chooses them
// together, and seldom leaves out the rest.
type theme struct {
	name      string
	features  []feature
	functions []string
	actions   []actionKind
	faults    []faultKind
	shape     func(*plan, dice)
}

// Consecutive seeds take the themes in turn, so that a short list has them all. Each round ends with so many
// plansWithoutTheme.
const plansWithoutTheme = 2

var themes = []theme{
	{
		"repairs", []feature{graphs, failures}, []string{plain}, []actionKind{retryOne, retryAll, repair, deleteOne, deleteAll, cancelAll}, nil,
		func(p *plan, d dice) { p.MaxPayload = pick(d, 0, 4<<10, 4<<10) },
	},
	{
		"ordered graphs", []feature{graphs, failures}, []string{strict}, []actionKind{retryOne, repair}, []faultKind{killBalancer, restartBalancer},
		func(p *plan, d dice) { p.several(d); p.Keys = pick(d, 1, 30) },
	},
	{
		"cancels", []feature{longHandlers, graphs, deadlines}, []string{strict, limited}, []actionKind{cancelOne, cancelAll}, []faultKind{killBalancer, restartBalancer},
		func(p *plan, _ dice) {
			p.ClaimWindow, p.Link, p.LongShare = 20*time.Second, false, 40
			p.FaultTime, p.FaultsApart = loadTime/2, 20*time.Second
			p.enoughWorkers()
			if diceOf(p.Seed, string(lostHolders)).chance(50) {
				p.Features = append(p.Features, lostHolders)
			}
		},
	},
	{
		"replacements", []feature{submits, priorities, deadlines, backlogs}, []string{latest, debounced}, []actionKind{pause, retryAll}, nil,
		func(*plan, dice) {},
	},
	{
		"room", []feature{backlogs, reminders, floods}, []string{strict, plain}, []actionKind{pause},
		[]faultKind{killBalancer, restartBalancer, failReads},
		func(p *plan, d dice) {
			p.several(d)
			p.MaxWarm, p.Keys = pick(d, 12, 24, 60), pick(d, 1, 2, p.Keys) // with few keys, lines have cold ends
		},
	},
	{
		"lost workers", []feature{output, longHandlers, streams}, []string{plain, strict}, nil, []faultKind{freezeWorker, stallWorker},
		func(p *plan, _ dice) { p.Heartbeat = 2 * time.Second; p.enoughWorkers() },
	},
	{
		"homes", []feature{probes}, []string{strict, debounced}, nil, []faultKind{isolateBalancer, cutStore},
		func(p *plan, d dice) { p.several(d) },
	},
	{
		"turns", []feature{floods, owners, probes}, []string{plain}, nil, nil,
		func(p *plan, d dice) {
			p.Workers = []workerPlan{{Serves: everyBalancer, Slots: pick(d, 1, 2), Prefetch: p.Workers[0].Prefetch}}
			p.Keys, p.MaxDurable, p.Quota = max(p.Keys, 4), 0, 0
		},
	},
	{
		"short windows", []feature{output, runs, callbacks, graphs, streams}, []string{plain, strict}, []actionKind{cancelOne},
		[]faultKind{killBalancer, killBalancer, breakWorker, cutStore, killWorker},
		func(p *plan, _ dice) {
			p.FaultTime, p.FaultsApart, p.LongestFault, p.AimedShare = loadTime, 8*time.Second, time.Second, 100
			p.Lease = 4 * time.Second
		},
	},
	{ // adopted tasks take turns until the end
		"tight adoptions", []feature{ballast, backlogs, graphs, failures}, []string{latest, latest, strict, plain},
		[]actionKind{pause, cancelAll, repair}, []faultKind{killBalancer, restartBalancer},
		func(p *plan, d dice) {
			p.several(d)
			p.MaxWarm, p.MaxDurable, p.MaxMemory = pick(d, 32, 64), 0, 1<<30
		},
	},
	{ // more cold tasks become due than fit into memory
		"due backlogs", []feature{surges, backlogs, priorities, deadlines}, []string{latest, plain},
		[]actionKind{pause}, []faultKind{restartBalancer},
		func(p *plan, d dice) { p.MaxWarm, p.MaxDurable, p.Keys = pick(d, 12, 24), 0, 30 },
	},
	{
		"duplicates", []feature{uniques, runs, priorities, backlogs, failures}, []string{plain, strict},
		[]actionKind{pause, cancelAll, retryAll, retryOne}, []faultKind{killBalancer, failWrites, loseAnswers},
		func(p *plan, d dice) { p.MaxWarm, p.Keys = pick(d, 12, 24), pick(d, 2, 4) },
	},
	{
		"retried runs", []feature{signals, failures, repeatedSteps}, []string{plain},
		[]actionKind{retryOne, retryOne, cancelOne}, nil,
		func(p *plan, _ dice) { p.enoughWorkers() },
	},
	{
		"overflows", []feature{backlogs, floods}, []string{plain}, nil, nil,
		func(p *plan, _ dice) {
			p.Workers = []workerPlan{{Serves: everyBalancer, Slots: 1}}
			p.Keys, p.MaxMemory, p.MaxDurable = 30, 64<<10, 0
			p.remove(longHandlers)
		},
	},
}

// press adds a theme to the plan. In half of the plans, it also replaces the other functions, actions
// and faults.
func (p *plan) press(d dice, t theme) {
	if p.Theme = t.name; d.chance(50) {
		p.Functions, p.Actions, p.Faults = nil, nil, nil
	}
	p.Features, p.Functions = slices.Concat(p.Features, t.features), slices.Concat(p.Functions, t.functions)
	p.Actions, p.Faults = slices.Concat(p.Actions, t.actions), slices.Concat(p.Faults, t.faults)
	t.shape(p, d)
}

// several makes a lone balancer a cluster.
func (p *plan) several(d dice) {
	if p.Balancers == 1 {
		p.Balancers = pick(d, 2, 3)
		p.enoughWorkers()
	}
}

// enoughWorkers replaces the workers by two that serve every balancer.
func (p *plan) enoughWorkers() {
	p.Workers = []workerPlan{{Serves: everyBalancer, Slots: 16, Prefetch: p.Workers[0].Prefetch}, {Serves: everyBalancer, Slots: 16}}
}

// hasAll reports whether the plan has each theme or feature of a list that is separated by commas.
func (p *plan) hasAll(names string) bool {
	for name := range strings.SplitSeq(names, ",") {
		if name != "" && p.Theme != name && !p.has(feature(name)) {
			return false
		}
	}
	return true
}

func TestThemes_OfThePlantedFaults_HaveSeeds(t *testing.T) {
	list, err := os.ReadFile("testdata/planted.txt")
	if err != nil {
		t.Fatal(err)
	}
	var plans []*plan
	for seed := range uint64(1000) {
		plans = append(plans, planOf(seed))
	}
	lines := regexp.MustCompile(`(?m)^theme: ([^\r\n]+)`).FindAllStringSubmatch(string(list), -1)
	if len(lines) == 0 {
		t.Error("no fault names a theme")
	}
	for _, line := range lines {
		if !slices.ContainsFunc(plans, func(p *plan) bool { return p.hasAll(line[1]) }) {
			t.Errorf("no seed has the %s: name one theme of this file, or features of plan_test.go", line[0])
		}
	}
}
