package dispatch

import (
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/problem"
)

// NodeInfo describes one of the balancers that share a store.
type NodeInfo struct {
	Name, Address, Build string
	// Journals are those that it holds, and Tasks is the approximate number of unfinished
	// tasks in them.
	Journals []task.Journal
	Tasks    int
	// Reserved means that no balancer holds the journals, because those that have reserved them are restarting.
	Reserved bool
	// Self means that this is the balancer that was asked.
	Self bool
	// Connected means that the database has a session of it. LastBeat is how long ago its
	// last beat was seen here; negative: never.
	Connected bool
	LastBeat  time.Duration
	// Link describes the exchange of tasks with it; nil: there is none.
	Link *LinkInfo
}

// LinkInfo describes the exchange of tasks between this balancer and another one.
type LinkInfo struct {
	// Connected means that tasks can be handed over to it.
	Connected, Draining bool
	// Free is how many tasks of each function its workers can take.
	Free map[string]int
	// HandedOver counts the tasks that were sent to it, and Returned those of them for which
	// it had no free slot. Taken and Refused count the same for its tasks.
	HandedOver, Returned, Taken, Refused int64
	// RoundTrip is that of a message; 0: unknown.
	RoundTrip time.Duration
	LastHeard time.Duration // how long ago
}

// Sharing describes the part of this balancer in a store that several balancers share.
type Sharing struct {
	// Held are the node journals that it holds.
	Held []task.Journal
	// LastBeat is how long ago the store last confirmed that it holds them; negative:
	// never.
	LastBeat time.Duration
	// AdoptedReleased counts the node journals that it adopted from balancers that stopped
	// normally, and AdoptedSilent those of balancers that had fallen silent.
	AdoptedReleased, AdoptedSilent int64
	// Fenced means that another balancer has adopted a node journal of this one, so that it must
	// end.
	Fenced bool
}

// ClusterLoad has the numbers of all balancers that share a store, added up. A worker
// counts at each balancer that it is connected to. Of latencies, it has the highest.
type ClusterLoad struct {
	Totals    Counts
	Functions []FunctionInfo
	// Missing has the names of the balancers that did not answer. Their numbers are
	// missing.
	Missing []string
	Stalls  []problem.Stall
	// MissingForAdoption has the balancers whose tasks no other has the memory to adopt, with the bytes that
	// are missing.
	MissingForAdoption map[string]int
}
