package metrics

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"reparto/internal/engine/dispatch"
)

var (
	journals = describe("journals",
		"Node journals that this balancer holds. More than 1 means that it has adopted the tasks of other balancers.")
	journalEpoch = describe("journal_epoch",
		"The epoch of each node journal that this balancer holds. The epoch rises when a balancer takes the journal, "+
			"and after a failed write.",
		"journal")
	beatAge = describe("beat_age_seconds",
		"Time since the database last confirmed that this balancer holds its node journals, normally up to 2 s. At "+
			"--lease, other balancers adopt its tasks.")
	adoptions = describe("adoptions_total",
		"Node journals that were adopted from other balancers. released: the other balancer stopped normally. silent: "+
			"the other balancer died, hung, or did not reach the database; see its log.",
		"reason")
	isFenced = describe("fenced",
		"1 after another balancer has adopted the tasks of this balancer, which then finishes its submitted tasks and "+
			"exits.")
	wentBack = describe("store_went_back_total",
		"Times that the database had lost writes of this balancer, which then started again. See "+
			"docs/operate/postgres.md#when-the-database-goes-back.")
	connections = describe("store_connections",
		"Open connections to the database, by state: busy or idle.", "state")
	connWait = describe("store_connection_wait_seconds_total",
		"Total time that reads have waited for a connection to the database. If the total grows by more than 1 s per "+
			"second, raise --pg-connections.")
)

var (
	linkUp = describe("link_up",
		"1 while messages to other balancers pass through the link. At 0, the log and reparto nodes say why.")
	linkPeers   = describe("link_peers", "Other balancers to which tasks can be handed over.")
	linkIgnored = describe("link_messages_ignored_total",
		"Messages that this balancer did not understand. If the count grows, another program writes to the exchange, "+
			"or other balancers are newer: give the balancers a virtual host of their own, and update this balancer.")
)

// Link is the state of the exchange of tasks with other balancers.
type Link struct {
	Up      bool  // messages pass
	Peers   int   // balancers to which tasks can be handed over
	Ignored int64 // messages that were not understood
}

// WatchLink adds the metrics of the exchange of tasks with other balancers. Call it at most
// once.
func (m *Metrics) WatchLink(state func() Link) { m.registry.MustRegister(linkCollector(state)) }

type linkCollector func() Link

// Describe implements prometheus.Collector.
func (linkCollector) Describe(to chan<- *prometheus.Desc) {
	to <- linkUp
	to <- linkPeers
	to <- linkIgnored
}

// Collect implements prometheus.Collector.
func (state linkCollector) Collect(to chan<- prometheus.Metric) {
	l := state()
	send(to, linkUp, prometheus.GaugeValue, one(l.Up), nil)
	send(to, linkPeers, prometheus.GaugeValue, float64(l.Peers), nil)
	send(to, linkIgnored, prometheus.CounterValue, float64(l.Ignored), nil)
}

// Cluster is the source of the metrics of a store that several balancers share.
type Cluster struct {
	Sharing func() dispatch.Sharing
	// WentBack is how often the store has gone back in time since the process began.
	WentBack int
	// Connections returns the connections to the database that are in use and idle, and for how
	// long reads have waited for one in all.
	Connections func() (busy, idle int, waited time.Duration)
}

// WatchCluster adds the metrics of a shared store. Call it at most once.
func (m *Metrics) WatchCluster(c Cluster) { m.registry.MustRegister(&clusterCollector{c}) }

type clusterCollector struct{ from Cluster }

// Describe sends nothing, because the series depend on the node journals held.
func (*clusterCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *clusterCollector) Collect(to chan<- prometheus.Metric) {
	s := c.from.Sharing()
	send(to, journals, prometheus.GaugeValue, float64(len(s.Held)), nil)
	for _, j := range s.Held {
		send(to, journalEpoch, prometheus.GaugeValue, float64(j.Epoch), []string{strconv.FormatUint(uint64(j.ID), 10)})
	}
	if s.LastBeat >= 0 {
		send(to, beatAge, prometheus.GaugeValue, s.LastBeat.Seconds(), nil)
	}
	send(to, adoptions, prometheus.CounterValue, float64(s.AdoptedReleased), []string{"released"})
	send(to, adoptions, prometheus.CounterValue, float64(s.AdoptedSilent), []string{"silent"})
	send(to, isFenced, prometheus.GaugeValue, one(s.Fenced), nil)
	send(to, wentBack, prometheus.CounterValue, float64(c.from.WentBack), nil)
	busy, idle, waited := c.from.Connections()
	send(to, connections, prometheus.GaugeValue, float64(busy), []string{"busy"})
	send(to, connections, prometheus.GaugeValue, float64(idle), []string{"idle"})
	send(to, connWait, prometheus.CounterValue, waited.Seconds(), nil)
}
