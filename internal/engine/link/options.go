package link

import (
	"log/slog"
	"time"

	"reparto/internal/core/task"
)

// Options configure a Link. The zero value of each field means its default.
type Options struct {
	// Name is the balancer's name, under which others list it.
	Name string
	// Grace is how long tasks that were handed over stay with the other balancer while it
	// can't be reached. Longer: after a short interruption fewer tasks run twice. Shorter:
	// after a long one they run sooner. Default 30 s.
	Grace time.Duration
	// Silence is how long another balancer may send nothing, while there is a connection,
	// before it counts as gone. It must be several seconds. Default 15 s.
	Silence time.Duration
	// Journals returns the node journals that this balancer has loaded from a store that several
	// balancers share. The first one must be its own, for new tasks. It must not block.
	// Default: none.
	Journals func() []task.Journal
	// StoreDown reports whether that store can't be reached. No grace runs out meanwhile, and each begins again
	// afterwards. It must not block. Default: false.
	StoreDown func() bool
	// Blobs identifies the blob store. Balancers that share one need not copy its objects to
	// each other. Default: there is none.
	Blobs string
	// BlobTag returns the tag of this balancer's objects there; see Link.BlobTagOf. It must not block. Default: none.
	BlobTag func() string
	// Descriptors are exchanged with the other balancers. Default: none are.
	Descriptors Descriptors
	// Saves converts the saves that cross the link. A Link without it must get no task that saves.
	Saves SaveCodec
	// SharedFate says that the workers run in this balancer's process, so owners blame their tasks for its death.
	SharedFate bool
	// Log receives a line for every event that an operator may act on. Default: none.
	Log *slog.Logger
}

// DefaultGrace is the default of Options.Grace.
const DefaultGrace = 30 * time.Second

func (o Options) withDefaults() Options {
	if o.Grace == 0 {
		o.Grace = DefaultGrace
	}
	if o.Silence == 0 {
		o.Silence = maxSilence
	}
	if o.Journals == nil {
		o.Journals = func() []task.Journal { return nil }
	}
	if o.BlobTag == nil {
		o.BlobTag = func() string { return "" }
	}
	if o.StoreDown == nil {
		o.StoreDown = func() bool { return false }
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o
}

const (
	// reportInterval is the interval of reports, and of all that is checked periodically.
	reportInterval = time.Second
	// reportPause is the shortest time between two reports.
	reportPause = 20 * time.Millisecond
	// maxSilence is the default of Options.Silence.
	maxSilence = 15 * time.Second
	// maxStandstill is the longest time between two checks, unless the process was suspended.
	maxStandstill = 5 * reportInterval
	// maxHelloWait limits the time between two attempts to open a conversation.
	maxHelloWait = 8 * time.Second
	// pingInterval is how often the round trip of an idle conversation is measured.
	pingInterval = 10 * time.Second
	// keepDurable is how long the results of durable tasks are kept after their owner was
	// last heard. By then another balancer has adopted the tasks, if there is any.
	keepDurable = 10 * time.Minute
)
