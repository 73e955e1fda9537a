package e2e

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

var (
	matrixSeed   = flag.Uint64("matrix.seed", 1, "the seed of the kill matrix; 0 takes a random one")
	matrixRounds = flag.Int("matrix.rounds", 0, "how many random cells are tested (default: each kind of fault once)")
	matrixGroups = flag.Int("matrix.groups", 4, "how many groups of balancers share the rounds. The second and fourth use RabbitMQ, the third and fourth S3")
	matrixCells  = flag.String("matrix.cells", "", "test only cells that match this regular expression, such as 'kill holder'")
)

// cell is a combination of the kill matrix: what happens to which process, and when.
type cell struct{ how, whom, when string }

func (c cell) String() string { return c.how + " " + c.whom + " " + c.when }

// What happens.
const (
	kill    = "kill"    // SIGKILL, or a crash of the server
	suspend = "suspend" // for longer than the lease
	cut     = "cut off" // from the database or the broker, for longer than the lease
	stop    = "stop"    // SIGTERM
)

// The targets of a disturbance.
const (
	holder   = "holder"  // the balancer that holds the tasks
	another  = "another" // balancer
	aWorker  = "worker"  // that runs the tasks
	database = "database"
	broker   = "broker" // RabbitMQ, in the groups that use it
)

// The moment of a disturbance: the state of the tasks of a round.
const (
	beforeCommit   = "before commit"    // PostgreSQL has not received the tasks yet
	afterCommit    = "after commit"     // PostgreSQL has them, and its answer is lost
	whileQueued    = "while queued"     //
	whileRunning   = "while running"    //
	resultInFlight = "result in flight" // the workers have finished, PostgreSQL does not know
	duringAdoption = "during adoption"  // the first holder was killed; the holder is its successor
)

// leftOut returns why a cell is not tested, or "".
func (c cell) leftOut() string {
	beforeRunning := c.when == beforeCommit || c.when == afterCommit || c.when == whileQueued
	switch {
	case c.how == cut && c.whom == aWorker:
		return "workers have no connection to PostgreSQL"
	case c.whom == aWorker && beforeRunning:
		return "no worker has the tasks yet"
	case c.whom == broker && beforeRunning:
		return "the tasks have not been handed over yet"
	}
	return ""
}

// allCells returns the cells for a group that uses RabbitMQ, or for one that does not.
func allCells(linked bool) (cells []cell) {
	targets := []string{holder, another, aWorker, database}
	if linked {
		targets = append(targets, broker)
	}
	for _, how := range []string{kill, suspend, cut, stop} {
		for _, whom := range targets {
			for _, when := range []string{beforeCommit, afterCommit, whileQueued, whileRunning, resultInFlight, duringAdoption} {
				if c := (cell{how, whom, when}); c.leftOut() == "" {
					cells = append(cells, c)
				}
			}
		}
	}
	return cells
}

// drawCells returns n random cells that -matrix.cells selects. None repeats before all were
// drawn. It returns none if no cell is selected.
func drawCells(rng *rand.Rand, linked bool, n int) (drawn []cell) {
	only := regexp.MustCompile(*matrixCells)
	cells := slices.DeleteFunc(allCells(linked), func(c cell) bool { return !only.MatchString(c.String()) })
	for len(cells) > 0 && len(drawn) < n {
		rng.Shuffle(len(cells), func(i, k int) { cells[i], cells[k] = cells[k], cells[i] })
		drawn = append(drawn, cells[:min(len(cells), n-len(drawn))]...)
	}
	return drawn
}

func isLinked(group int) bool { return group%2 == 1 }

// dealKinds gives each fault of each target, at a random moment, to one of the groups.
func dealKinds(seed uint64, groups int) [][]cell {
	rounds, dealt := make([][]cell, groups), map[cell]bool{}
	for _, c := range drawCells(rand.New(rand.NewPCG(seed, 0)), groups > 1, len(allCells(true))) {
		kind := cell{how: c.how, whom: c.whom}
		if dealt[kind] {
			continue
		}
		dealt[kind] = true
		idlest := -1
		for g := range groups {
			fits := c.whom != broker || isLinked(g)
			if fits && (idlest < 0 || len(rounds[g]) < len(rounds[idlest])) {
				idlest = g
			}
		}
		rounds[idlest] = append(rounds[idlest], c)
	}
	return rounds
}

// TestKillMatrix_SeveralBalancers_KeepTheirPromises disturbs three balancers, their
// workers, PostgreSQL and RabbitMQ at chosen moments, while clients use all balancers. In
// each round, some tasks are in the state that the cell names. They must have their result
// at each balancer, and must not run more often than the disturbances explain. At the end,
// the test checks all promises to clients at each balancer, and the rows that the database
// still has. Meanwhile, functions with a home must keep their order and their limits; see
// keyedLoad. Tasks must wait for their dependencies, and no longer; see graphLoad.
// No worker may exit. The test prints how long each kind of fault stopped clients.
func TestKillMatrix_SeveralBalancers_KeepTheirPromises(t *testing.T) {
	testkit.Long(t) // and not in parallel: its groups fill the machine
	seed := *matrixSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	cells, groups := cmp.Or(*matrixRounds, testkit.Scale(0, 36)), *matrixGroups
	t.Logf("again: go test -C internal/lab ./e2e -run KillMatrix_Several -v -matrix.rounds %d -matrix.groups %d -matrix.seed %d -matrix.cells '%s'", cells, groups, seed, *matrixCells)
	// Most of the time of a round is waiting, so several groups share the machine.
	var running sync.WaitGroup
	var measured availability
	all := 0
	for g := range groups {
		linked, name := isLinked(g), fmt.Sprint("group ", g)
		link := noLink
		if linked {
			link = brokerLink
			name += " with RabbitMQ"
		}
		onS3 := g%4 >= 2
		if onS3 {
			name += " on S3"
		}
		rng := rand.New(rand.NewPCG(seed, uint64(g)))
		rounds := drawCells(rng, linked, (cells+g)/groups)
		if cells == 0 {
			rounds = dealKinds(seed, groups)[g]
		}
		if all += len(rounds); len(rounds) == 0 {
			continue
		}
		running.Go(func() {
			t.Run(name, func(t *testing.T) {
				blobs := "file:" + t.TempDir()
				if onS3 {
					blobs = servers.SharedS3(t).Bucket(t)
				}
				m := startMatrix(t, rng, link, blobs, 1000)
				m.availability = &measured
				m.play(rounds)
			})
		})
	}
	running.Wait()
	if all == 0 {
		t.Error("no cell matches")
	}
	fmt.Print(measured.table())
}

// With this link, each fault of the database is one of the link too, and must still repeat no task.
func TestKillMatrix_LinkThroughPostgreSQL_KeepsThePromises(t *testing.T) {
	testkit.Long(t)
	seed := cmp.Or(*matrixSeed, rand.Uint64())
	t.Logf("-matrix.seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	rounds := []cell{
		{cut, database, whileRunning},
		{kill, database, resultInFlight},
		{kill, holder, whileRunning},
		{stop, another, whileRunning},
	}
	if n := cmp.Or(*matrixRounds, testkit.Scale(0, 9)); n > 0 {
		rounds = drawCells(rng, false, n)
	}
	m := startMatrix(t, rng, storeLink, "file:"+t.TempDir(), 1000)
	m.availability = &availability{}
	m.play(rounds)
}

// play tests the cells, and then checks all promises.
func (m *matrix) play(rounds []cell) {
	for i, c := range rounds {
		began := time.Now()
		m.round(i, c)
		m.t.Logf("round %d, %s: %.1f s", i, c, time.Since(began).Seconds())
	}
	m.check()
}
