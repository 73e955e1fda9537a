package balancer

import (
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"reparto/internal/cli"
)

// addClusterFlags defines the flags for a store that several balancers share.
func (o *settings) addClusterFlags(f *pflag.FlagSet) {
	c := &o.Cluster
	f.StringVar(&c.Node, "node", "", "with a postgres: store or --link: name of this balancer, which no other one has, except its replacement under --one-address; the default is the name of the host")
	f.StringVar(&c.Name, "cluster", defaults.Cluster.Name, "with a postgres: store or --link: name of the group of balancers; others are refused or ignored")
	f.DurationVar(&c.Lease, "lease", defaults.Cluster.Lease, "with a postgres: store: how long a balancer that hangs may be silent before another one adopts its tasks; a quarter of it if its connection has ended too; also how long a restart may take while jobs run; the same for all balancers")
	f.BoolVar(&c.OneAddress, "one-address", false, "with a postgres: store: workers reach this balancer and its replacement under one address, so a stop beside the replacement does not wait for durable tasks")
	f.IntVar(&c.Connections, "pg-connections", defaults.Cluster.Connections, "with a postgres: store: connections to the database for reading; up to five more are for writing and for messages, and three under load if the server has plenty")
	f.StringVar(&o.Link.URL, "link", "", "exchange tasks with other balancers so that they run where workers are free: 'store' for the PostgreSQL of --store, or RabbitMQ at amqp://USER:PASSWORD@HOST/VHOST or amqps://…")
	f.DurationVar(&o.Link.Grace, "link-grace", defaults.Link.Grace, "with --link: how long tasks stay with another balancer that can't be reached, before they are assigned again")
	f.DurationVar(&o.Dispatch.Balance.HandoverAfter, "handover-after", defaults.Dispatch.Balance.HandoverAfter, "with --link: how long a task waits for a worker of this balancer before another balancer may take it")
	f.StringVar(&o.migrate, "migrate", "auto", "with a postgres: store: auto creates the tables, or changes those of an older version; never leaves them as they are")
}

// checkCluster validates the flags of addClusterFlags.
func (o *settings) checkCluster() (err error) {
	c := &o.Cluster
	if o.Link.Grace < time.Second {
		return cli.Usagef("--link-grace is %v; give at least 1s", o.Link.Grace)
	}
	if c.Node == "" && (strings.HasPrefix(o.Store, "postgres") || o.Link.URL != "") {
		if c.Node, err = os.Hostname(); err != nil {
			return cli.Usagef("the host has no name, so --node is needed: %v", err)
		}
	}
	switch o.migrate {
	case "auto":
	case "never":
		c.KeepTables = true
	default:
		return cli.Usagef("--migrate is %q; give auto or never", o.migrate)
	}
	if c.Lease < time.Second || c.Connections < 1 || c.Name == "" {
		return cli.Usagef("--lease is %v, --pg-connections is %d, --cluster is %q; give at least 1s, 1 and a name", c.Lease, c.Connections, c.Name)
	}
	return nil
}
