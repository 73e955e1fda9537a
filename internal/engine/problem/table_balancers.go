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
		Message: "the store still takes no new tasks",
		Text:    "the store fails, so no tasks can be enqueued: {{.error}}",
		Remedy:  "free disk space, repair the disk, or start the database; the balancer tries again by itself",
	},
	{
		Kind: Stopping, Area: HealthArea, Severity: Minor, LogAfter: reminder,
		Message: "the balancer is still stopping",
		Text:    "the balancer is stopping and accepts no new tasks",
		Remedy:  "wait for its successor, or start one",
	},
	{
		Kind: Starved, Area: HealthArea, Severity: Severe,
		Message: "the balancer's beats come late beside many running handlers, so jobs may run twice",
		Text:    "the balancer's beats come {{.late}} late beside {{.handlers}} running handlers, so jobs may run twice",
		Remedy:  "if they compute, lower worker.Options.Slots",
	},
	{
		Kind: CutOff, Area: ClusterArea, Severity: Severe, LogAfter: reminder,
		Message: "the balancer is still cut off from the store",
		Text:    "the balancer has lost the store: others may have continued the tasks that it still counts",
		Remedy:  "repair the database, or the way to it",
	},
	{
		Kind: Unadopted, Area: ClusterArea, Severity: Severe, Scope: SeenByAll, Delay: 15 * time.Second,
		Message: "tasks wait for a balancer to adopt them",
		Text:    "tasks that wait for a balancer to adopt them: {{.count}}",
		Remedy:  "see the logs of the balancers, or start another one",
	},
	{
		Kind: LinkFails, Area: ClusterArea, Severity: Severe, LogAfter: reminder,
		Message: "still no tasks are exchanged with other balancers",
		Text:    "no tasks are exchanged with other balancers: {{.error}}",
		Remedy:  "on the balancer's machine, run reparto doctor with --rabbitmq URL, or with --database URL for a link through the store",
	},
	{
		Kind: PeerSilent, Area: ClusterArea, Severity: Severe, Subject: "balancer", LogAfter: reminder,
		Message: "another balancer does not answer through the link",
		Text:    "the balancer {{.subject}} does not answer through the link",
		Remedy:  "see the log of that balancer",
	},
	{
		Kind: BalancerSilent, Area: WorkersArea, Severity: Severe, Scope: SeenByAll, Subject: "balancer", LogAfter: reminder,
		Message: "another balancer does not answer through the database",
		Text:    "the balancer {{.subject}} does not answer through the database",
		Remedy:  "see the log of that balancer, and of this one",
	},
	{
		Kind: Stranded, Area: WorkersArea, Severity: Severe, Delay: 35 * time.Second,
		Message: "tasks at this balancer find no worker: their workers are at other balancers, and there is no link",
		Text:    "tasks of {{.function}} find no worker: their workers are at other balancers, and there is no link" + waiting,
		Remedy:  remedy.ReachWorkers,
	},
	{
		Kind: NoWorkersHere, Area: WorkersArea, Severity: Minor, Delay: 35 * time.Second, Pause: time.Hour,
		Message: "all workers are at other balancers, and there is no link",
		Text:    "all workers are at other balancers, and there is no link, so tasks that arrive here find no worker",
		Remedy:  remedy.ReachWorkers,
	},
}
