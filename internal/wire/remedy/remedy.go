// Package remedy adapts the advice in error messages to an embedded balancer. The messages are written for the program
// reparto-balancer, and name its flags. An application that embeds the balancer has no such flags: it sets the fields
// of reparto.Options instead.
//
//	remedy.InApplication()
//	remedy.Fit("try again later, or raise --memory") // try again later, or raise Options.Memory
//
// InApplication affects the whole process, since a process is either reparto-balancer or an application.
package remedy

import (
	"regexp"
	"strings"
	"sync/atomic"
)

// ReachWorkers is the advice for tasks whose workers are connected only to other balancers. An application that embeds
// the balancer never gets this advice, since embedded balancers always share their workers.
const ReachWorkers = "start all balancers with --link store, or connect the workers to every balancer"

// LinkAll is the advice for balancers that share a store, and are not all on its link. Those are never embedded.
const LinkAll = "start every reparto-balancer of this database with --link store"

// EndStuckListener tells an operator what to do when PostgreSQL's NOTIFY queue is filling up.
const EndStuckListener = "find the session that has run LISTEN and stays in a transaction or reads nothing, " +
	"in any database of the server, and end it with SELECT pg_terminate_backend(PID)"

// RaiseMaxPayload is the advice for a payload or a result above the balancer's limit.
const RaiseMaxPayload = "raise the balancer's --max-payload"

var inApplication atomic.Bool

// InApplication declares that this process embeds the balancer, and so lacks the balancer's command-line flags. From
// then on, Fit replaces those flags in error messages. For example, --memory becomes Options.Memory.
func InApplication() { inApplication.Store(true) }

// Fit adapts an error message to an application that embeds the balancer, by replacing command-line flags. For example,
// --memory becomes Options.Memory. Until InApplication is called, Fit returns the message unchanged. Pass only
// Reparto's own messages, and no text from a user's handler.
func Fit(message string) string {
	if !inApplication.Load() {
		return message
	}
	return rewrite(message)
}

// usersText matches the parts of a message that look like flags only by chance: a quoted value or command, and the
// hyphens inside a name such as dump--memory.
var usersText = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[^\s("]--+`)

// rewrite replaces the command-line flags in a message with advice for an embedded balancer. It leaves alone what only
// looks like a flag: quoted text, and part of a name that a user has chosen, such as the task ID dump--memory.
func rewrite(message string) string {
	var out strings.Builder
	done := 0
	for _, span := range usersText.FindAllStringIndex(message, -1) {
		out.WriteString(forApplication.Replace(message[done:span[0]]))
		out.WriteString(message[span[0]:span[1]])
		done = span[1]
	}
	out.WriteString(forApplication.Replace(message[done:]))
	return out.String()
}

const (
	memory  = "Options.Memory"
	program = "use the program reparto-balancer, which can allow more"
	fixed   = "fixed in an embedded balancer"
)

// forApplication replaces each phrase that suits only the program reparto-balancer with one for an embedded balancer. A
// test fails if a message names a flag that has no replacement here.
var forApplication = strings.NewReplacer(
	"--memory", memory,
	"--max-warm-tasks", memory,
	"--max-durable-tasks", memory,
	"--max-function-queued-bytes", memory,
	"--max-enqueue-bytes", memory,
	"--max-bytes", memory,

	"--max-function-queued-tasks", fixed,
	"--max-queued-tasks", fixed,
	"--max-schedule-bytes", fixed,
	"as --max-schedules allows", "as it allows",
	"--max-schedules", fixed,
	"--send-limit", fixed,
	"--store-limit", fixed,
	"the balancer's --max-payload", "the balancer's limit for payloads",
	"exceeds --max-retention", "exceeds the longest retention",
	"after --lease", "after its lease",
	", or lower --pg-connections", ", or shrink your own pool",
	", or use the balancer's --failed-retention", "",

	"raise --max-payload", program,
	RaiseMaxPayload, program,
	"raise the balancer's --max-message, or for a larger payload its --max-payload", program,
	"raise the balancer's --max-message", program,
	"raise the balancer's --blob-max", program,
	"raise --max-ttl", program,
	"raise --send-limit", program,
	"raise --heartbeat", program,
	"raise its --heartbeat", program,
	"raise the balancer's --max-retention", program,
	"raise its --max-payload; with --blobs it accepts more", "pass a reference, or "+program,
	"start the balancer with --blobs, or raise its --max-payload", program,
	"start the balancer with --blobs", program,
	"start it with --blobs", "only the program reparto-balancer can have one",
	"check the blob store and --blobs", "run these tasks with the program reparto-balancer",
	"use --cluster", "use the program reparto-balancer for the cluster",

	"reparto explain ID says more", "Client().Explain says more",
	"with --migrate auto", "without Options.SkipMigrations",
	"with --store file:", "with Options.Store file:",
	"it ends now, and must be started again", "it rejoins by itself, and its running jobs may run twice",
)
