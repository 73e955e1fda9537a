package cluster

import (
	"cmp"
	"context"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// urgency says how soon a journal must be adopted and loaded. That matters where a balancer has left many journals,
// of which most have only tasks for next week.
type urgency int

const (
	workIsDue    urgency = iota // it has a home, or a task that runs or is about to
	workMayBeDue                // it has too many tasks to tell, or could not be read
	workIsLater
)

const (
	// sampleSize is how many tasks of each journal are read at first, for an adoption or a merge.
	sampleSize = 20
	// journalsPerSample is how many journals are sampled in one call of the store.
	journalsPerSample = 250
	// dueSoon is the time within which a task counts as due, since to load all journals may take that long.
	dueSoon = 5 * time.Minute
)

// urgentFirst returns the order of journals. Among equals the newest comes first, since that got the last new tasks.
func urgentFirst(urgencies map[uint32]urgency) func(a, b uint32) int {
	return func(a, b uint32) int { return cmp.Or(cmp.Compare(urgencies[a], urgencies[b]), cmp.Compare(b, a)) }
}

// sortByUrgency sorts journals for their adoption, and returns the urgency of each. It does not fail: the order only
// saves time. The zero urgency is that of a single journal, which is not read.
func (c *Cluster) sortByUrgency(ctx context.Context, journals []task.JournalInfo) map[uint32]urgency {
	if len(journals) < 2 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.rule.interval()) // the adoptions need the rest of the beat's time
	defer cancel()
	ids := make([]uint32, len(journals))
	urgencies := map[uint32]urgency{}
	for i, j := range journals {
		ids[i], urgencies[j.ID] = j.ID, workMayBeDue
	}
	slices.SortFunc(ids, urgentFirst(urgencies))
	soon := c.local.Options().WallClock().Add(dueSoon)
	for some := range slices.Chunk(ids, journalsPerSample) {
		samples, err := c.store.SampleJournals(ctx, some, sampleSize)
		if err != nil {
			break
		}
		for _, id := range some {
			urgencies[id] = urgencyOf(samples[id], soon)
		}
	}
	for _, home := range c.local.Homes() { // its function accepts no task until the journal is loaded
		urgencies[home.Journal] = workIsDue
	}
	order := urgentFirst(urgencies)
	slices.SortFunc(journals, func(a, b task.JournalInfo) int { return order(a.ID, b.ID) })
	return urgencies
}

// urgencyOf returns the urgency of the journal from which a sample is.
func urgencyOf(sample []task.Record, soon time.Time) urgency {
	// A task that waits without a time, as for a signal, is due at its deadline.
	isDue := func(r task.Record) bool { return r.State != task.Scheduled || r.Due.Before(soon) }
	switch {
	case slices.ContainsFunc(sample, isDue):
		return workIsDue
	case len(sample) == sampleSize:
		return workMayBeDue
	}
	return workIsLater
}
