package problem

import (
	"log/slog"
	"time"
)

// Kind says what is wrong. The values are part of the contract, and labels of metrics.
type Kind string

// Row declares a kind of problem.
type Row struct {
	Kind     Kind
	Area     Area
	Severity Severity
	Scope    Scope
	// Subject is the name of Fact.Subject in the log; empty if that means nothing to people.
	Subject string

	// Delay is how long a fact must last before any reader shows it.
	Delay time.Duration
	// LogAfter is how long it must last before its first log line, and Pause the time between two. Default: 10 minutes
	// for Pause.
	LogAfter, Pause time.Duration

	// Listed says when the problem is listed and when it ends, with the effect and the rough time. The constants of a
	// heuristic are explained beside their code. "make appendix" copies the text to docs/reference/problems.md. It is
	// Markdown, whose links begin at the root of the repository.
	Listed string

	// Message is that of the log line, and names no values. Text says the same with the values, and Remedy what to do.
	// All three are templates; see Fill.
	Message, Text, Remedy string
	// Recovered is the message of a line at the problem's good end; see Log.HasRecovered. Default: none.
	Recovered string

	// Command returns Description.Command. Default: none.
	Command func(*Fact) []string
	// Limits names the limits of the function that cure it, in place of Command. The fact has the value of max-wait in
	// its detail max_wait, and so on, and the flag limits_in_file.
	Limits []string
}

// Severity says whether someone must act.
type Severity string

// The severities.
const (
	Severe   Severity = "severe"   // someone must act
	Minor    Severity = "minor"    // it may be intended, or pass by itself
	Harmless Severity = "harmless" // it only explains why something waits
)

func (s Severity) level() slog.Level {
	if s == Severe {
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// Area groups kinds. The values are the names of doctor's checks, and labels of a metric.
type Area string

// The areas.
const (
	HealthArea        Area = "health"
	ClusterArea       Area = "cluster"
	StalledArea       Area = "stalled"
	NotificationsArea Area = "notifications"
	OutboxArea        Area = "outbox"
	WorkersArea       Area = "workers"
	PoolsArea         Area = "pools"
	QueuesArea        Area = "queues"
	StuckWorkersArea  Area = "stuck-workers"
	LostWorkersArea   Area = "lost-workers"
	TasksArea         Area = "tasks"
	SchedulesArea     Area = "schedules"
	BlobsArea         Area = "blobs"
)

// Scope says how a list for several balancers gets the problems of a kind.
type Scope uint8

// The scopes.
const (
	OfBalancer Scope = iota // each balancer has its own, and the list names it
	Shared                  // several balancers may report the same one, and the list has it once
	SeenByAll               // each balancer sees all, so the list has those of the one that answers
)

// places has the index of each kind in Table.
var places = func() map[Kind]int {
	places := map[Kind]int{}
	for i := range Table {
		places[Table[i].Kind] = i
	}
	return places
}()

// Place returns the index of the kind in Table. A kind that only a later release knows comes after all others.
func (k Kind) Place() int {
	if place, isKnown := places[k]; isKnown {
		return place
	}
	return len(Table)
}

// Row returns the row of the kind; an empty one if only a later release knows it. It must not be modified.
func (k Kind) Row() *Row {
	if place := k.Place(); place < len(Table) {
		return &Table[place]
	}
	return &Row{}
}

// IsStall reports whether the kind says why the balancer itself can't make progress.
func (k Kind) IsStall() bool {
	area := k.Row().Area
	return area == StalledArea || area == NotificationsArea || area == OutboxArea
}
