package problem

import (
	"time"

	"reparto/internal/wire/remedy"
)

// The kinds of balancerRows.
const (
	StoreFails     Kind = "store_fails"
	Stopping       Kind = "stopping"
	Starved        Kind = "starved"
	CutOff         Kind = "cut_off"
	Unadopted      Kind = "unadopted"
	LinkFails      Kind = "link_fails"
	PeerSilent     Kind = "peer_silent"
	BalancerSilent Kind = "balancer_silent"
	Stranded       Kind = "stranded"
	NoWorkersHere  Kind = "no_workers_here"
)

// balancerRows declares the problems of the balancer and its neighbours.
var balancerRows = []Row{
	{
		Kind: StoreFails, Area: HealthArea, Severity: Severe, LogAfter: reminder,
		Listed:  "The store takes no new tasks.",
		Message: "the store still takes no new tasks",
		Text:    "the store fails, so no tasks can be enqueued: {{.error}}",
		Remedy:  "free disk space, repair the disk, or start the database; the balancer tries again by itself",
	},
	{
		Kind: Stopping, Area: HealthArea, Severity: Minor, LogAfter: reminder,
		Listed:  "The balancer drains.",
		Message: "the balancer is still stopping",
		Text:    "the balancer is stopping and accepts no new tasks",
		Remedy:  "wait for its successor, or start one",
	},
	{
		Kind: Starved, Area: HealthArea, Severity: Severe,
		Listed: "An embedded balancer has had to wait long for a processor in the last minute, while many handlers " +
			"ran.",
		Message: "the balancer's beats come late beside many running handlers, so jobs may run twice",
		Text:    "the balancer's beats come {{.late}} late beside {{.handlers}} running handlers, so jobs may run twice",
		Remedy:  "if they compute, lower worker.Options.Slots",
	},
	{
		Kind: CutOff, Area: ClusterArea, Severity: Severe, LogAfter: reminder,
		Listed:  "The balancer has lost the shared store.",
		Message: "the balancer is still cut off from the store",
		Text:    "the balancer has lost the store: others may have continued the tasks that it still counts",
		Remedy:  "repair the database, or the way to it",
	},
	{
		Kind: Unadopted, Area: ClusterArea, Severity: Severe, Scope: SeenByAll, Delay: 15 * time.Second,
		Listed:  "The tasks of a balancer that is gone have waited 15 s for adoption.",
		Message: "tasks wait for a balancer to adopt them",
		Text:    "tasks that wait for a balancer to adopt them: {{.count}}",
		Remedy:  "see the logs of the balancers, or start another one",
	},
	{
		Kind: LinkFails, Area: ClusterArea, Severity: Severe, LogAfter: reminder,
		Listed:  "The balancer can't use its [link](docs/operate/link.md).",
		Message: "still no tasks are exchanged with other balancers",
		Text:    "no tasks are exchanged with other balancers: {{.error}}",
		Remedy:  "on the balancer's machine, run reparto doctor with --rabbitmq URL, or with --database URL for a link through the store",
	},
	{
		Kind: PeerSilent, Area: ClusterArea, Severity: Severe, Subject: "balancer", LogAfter: reminder,
		Listed:  "Another balancer does not answer through the link.",
		Message: "another balancer does not answer through the link",
		Text:    "the balancer {{.subject}} does not answer through the link",
		Remedy:  "see the log of that balancer",
	},
	{
		Kind: BalancerSilent, Area: WorkersArea, Severity: Severe, Scope: SeenByAll, Subject: "balancer", LogAfter: reminder,
		Listed:  "Another balancer does not answer through the database.",
		Message: "another balancer does not answer through the database",
		Text:    "the balancer {{.subject}} does not answer through the database",
		Remedy:  "see the log of that balancer, and of this one",
	},
	{
		Kind: Stranded, Area: WorkersArea, Severity: Severe, Delay: 35 * time.Second,
		Listed: "Queued tasks have had no worker for about half a minute, although another balancer has one, and " +
			"there is no link.",
		Message: "tasks at this balancer find no worker: their workers are at other balancers, and there is no link",
		Text:    "tasks of {{.function}} find no worker: their workers are at other balancers, and there is no link" + waiting,
		Remedy:  remedy.ReachWorkers,
	},
	{
		Kind: NoWorkersHere, Area: WorkersArea, Severity: Minor, Delay: 35 * time.Second, Pause: time.Hour,
		Listed:  "The balancer has no worker, although another balancer has some, and there is no link.",
		Message: "all workers are at other balancers, and there is no link",
		Text:    "all workers are at other balancers, and there is no link, so tasks that arrive here find no worker",
		Remedy:  remedy.ReachWorkers,
	},
}
