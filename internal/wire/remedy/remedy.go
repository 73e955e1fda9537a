// Package remedy fits the advice in messages to the process that shows them. Messages are written for the program,
// and name its flags. An application that embeds the balancer has only the fields of reparto.Options.
//
//	remedy.InApplication()
//	remedy.Fit("try again later, or raise --memory") // try again later, or raise Options.Memory
//
// The setting holds for the whole process, which is either the program or an application.
package remedy

import (
	"regexp"
	"strings"
	"sync/atomic"
)

// ReachWorkers is the advice for tasks whose workers are only at other balancers. An application always has a link.
const ReachWorkers = "start all balancers with --link store, or connect the workers to every balancer"

var inApplication atomic.Bool

// InApplication makes Fit advise an application from now on.
func InApplication() { inApplication.Store(true) }

// Fit returns a message of ours with advice that its reader can follow. Don't pass it a handler's own text.
func Fit(message string) string {
	if !inApplication.Load() {
		return message
	}
	return rewrite(message)
}

// usersText matches the parts of a message that look like flags only by chance: a quoted value or command, and the
// hyphens inside a name such as dump--memory.
var usersText = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[^\s("]--+`)

// rewrite applies forApplication to all of a message but its usersText.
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

// forApplication has each phrase of the program, and what an application says. A test finds those that are missing.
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
	"the balancer's --max-payload", "the balancer's limit for payloads",
	"exceeds --max-retention", "exceeds the longest retention",
	"after --lease", "after its lease",
	", or lower --pg-connections", ", or shrink your own pool",
	", or use the balancer's --failed-retention", "",

	"raise --max-payload", program,
	"raise --max-ttl", program,
	"raise the balancer's --max-retention", program,
	"with --blobs it accepts more", "pass a reference, or "+program,
	"start the balancer with --blobs", program,
	"start it with --blobs", "only the program reparto-balancer can have one",
	"check the blob store and --blobs", "run these tasks with the program reparto-balancer",
	"use --cluster", "use the program reparto-balancer for the cluster",

	"reparto explain ID says more", "Client().Explain says more",
	"with --migrate auto", "without Options.SkipMigrations",
	"with --store file:", "with Options.Store file:",
	"it ends now, and must be started again", "it rejoins by itself, and its running jobs may run twice",
)
