package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"reparto/internal/api"
	"reparto/internal/engine/cluster"
	"reparto/internal/engine/dispatch"
	"reparto/internal/host/redact"
	"reparto/internal/server/metrics"
	"reparto/internal/store/postgres"
	"reparto/internal/wire/feature"
)

// Cluster configures a balancer that shares its store with others.
type Cluster struct {
	// Node is the name of the balancer, which no other one may have. It should be the name
	// of its host.
	Node string
	// Name is the name of all balancers that share the store. Default: "reparto".
	Name string
	// Lease is how long a balancer may be silent before the others adopt its tasks; see
	// cluster.Options. Default: 15 s.
	Lease time.Duration
	// Connections is how many connections to the database are opened for reads, in
	// addition to up to five others. Default: 4.
	Connections int
	// KeepTables refuses a database if its tables are missing or outdated. Default: they are
	// created or changed.
	KeepTables bool
}

// openShared opens a store in PostgreSQL and sets o.Store. The returned function gives
// the balancer's tasks back and closes the store.
func (s *Server) openShared(ctx context.Context, o *dispatch.Options) (closeStore func() error, err error) {
	c, location := s.o.Cluster, o.StoreName
	if c.Node == "" {
		return nil, errors.New("a balancer that shares its store needs a name")
	}
	o.StoreName = redact.URL(location)
	p, err := postgres.Open(ctx, location, postgres.Options{
		Node: c.Node, Cluster: c.Name, Address: s.reachable(), Build: s.o.API.Version,
		Connections: c.Connections, Migrate: !c.KeepTables, Lease: cmp.Or(c.Lease, cluster.DefaultLease), Log: s.o.Log,
		FailedRetention: o.Balance.FailedRetention,
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrStore, err)
	}
	closeStore = func() error { return p.Close(cmp.Or(o.StoreLimit, 10*time.Second)) }
	scheduled := func() []string { return s.services.Scheduler().Functions() }
	refresh := func() { s.services.Scheduler().Refresh() }
	if s.cluster, err = cluster.New(p, cluster.Options{Lease: c.Lease, OnSettings: refresh, Scheduled: scheduled, Log: s.o.Log}); err != nil {
		_ = closeStore()
		return nil, err
	}
	o.Store, o.Forward, o.Reload = p, s.cluster.Forward, s.cluster.Reload
	o.Cold, o.Contents = p, p
	features := func() feature.Set { return s.cluster.Features() &^ feature.Output.If(!p.HasNotes()) }
	o.TakesOutput = func() bool { return features()&feature.Output != 0 }
	s.o.API.ClusterLoad, s.o.API.Features = s.cluster.Load, features
	s.o.API.Cluster = s.cluster
	s.o.API.Scheduler.Delay, s.o.API.Scheduler.Rank = s.tickDelay, s.cluster.Rank
	s.o.API.Scheduler.Serves = s.servesTicks
	if s.metrics != nil {
		s.metrics.WatchCluster(metrics.Cluster{Sharing: s.cluster.Sharing, Connections: p.Connections})
	}
	return closeStore, nil
}

// reachable returns the address of the gRPC port, with the balancer's name if the port is
// open on all addresses of the host.
func (s *Server) reachable() string {
	address, ok := s.listener.Addr().(*net.TCPAddr)
	if !ok || !address.IP.IsUnspecified() {
		return s.listener.Addr().String()
	}
	return net.JoinHostPort(s.o.Cluster.Node, fmt.Sprint(address.Port))
}

// openDispatcher starts the dispatcher and returns what clients and workers use.
func (s *Server) openDispatcher(ctx context.Context, o dispatch.Options) (b api.Backend, err error) {
	if s.cluster == nil {
		s.dispatch, err = dispatch.Open(o)
		return s.dispatch, err
	}
	o.OnStore = s.cluster.WatchStore(o.OnStore)
	err = s.cluster.RenewDuring(ctx, func() error {
		s.dispatch, err = dispatch.Open(o)
		return err
	})
	if err != nil {
		return nil, err
	}
	return s.cluster.Join(s.dispatch), nil
}
