package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"reparto/internal/blob/stores"
	"reparto/internal/border/grpcport"
	"reparto/internal/border/grpcport/descriptors"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/link"
	"reparto/internal/engine/link/rabbit"
	"reparto/internal/host/redact"
	"reparto/internal/server/metrics"
	"reparto/internal/store/postgres"
)

// Link configures the exchange of tasks with other balancers.
type Link struct {
	// URL is that of a RabbitMQ server: amqp://USER:PASSWORD@HOST:PORT/VHOST, or amqps://…
	// Default: no tasks are exchanged.
	URL string
	// Grace is how long tasks that were handed over stay with another balancer while it
	// can't be reached. Default: 30 s.
	Grace time.Duration
	// Silence is how long another balancer may send nothing, while RabbitMQ works, before
	// it counts as gone. Default: 15 s.
	Silence time.Duration
	// Transport is the opened connection, in place of URL. The Server closes it.
	Transport LinkTransport
}

// LinkTransport is the connection of a Link.
type LinkTransport interface {
	link.Transport
	// Err returns why there is no connection, or nil.
	Err() error
	Close()
}

// RedactLink returns the URL of a Link without its password, for logs.
func RedactLink(url string) string { return redact.URL(url) }

// checkLink validates the options of the link.
func (o *Options) checkLink() error {
	if o.Link.URL == "" {
		return nil
	}
	if err := rabbit.Check(o.Link.URL); err != nil {
		return fmt.Errorf("--link: %w", err)
	}
	if n := len(o.Cluster.Name); n > rabbit.MaxCluster {
		return fmt.Errorf("--cluster has %d bytes: with --link, give at most %d", n, rabbit.MaxCluster)
	}
	if n := o.Dispatch.MaxPayload; n > rabbit.MaxPayload {
		return fmt.Errorf("--max-payload is %d: with --link, give at most %d, since RabbitMQ accepts no larger messages", n, rabbit.MaxPayload)
	}
	return nil
}

// exchange is the link to other balancers, with its connection.
type exchange struct {
	*link.Link
	transport LinkTransport
}

// openLink connects to RabbitMQ in the background. It can't fail because of RabbitMQ.
func (s *Server) openLink() (err error) {
	c, t := s.o.Cluster, s.o.Link.Transport
	if s.o.Link.URL == "" && t == nil {
		return nil
	}
	if c.Node == "" {
		return errors.New("a balancer that exchanges tasks with others needs a name")
	}
	if t == nil {
		if t, err = rabbit.Open(s.o.Link.URL, rabbit.Options{Cluster: cmp.Or(c.Name, postgres.DefaultCluster), Node: c.Node, Log: s.o.Log}); err != nil {
			return err
		}
	}
	var journals func() []task.Journal
	if s.cluster != nil {
		journals = s.cluster.Journals
	}
	blobs := ""
	if s.blobs != nil {
		if blobs, err = stores.ID(s.o.Blobs.Location); err != nil {
			return fmt.Errorf("--blobs: %w", err)
		}
	}
	s.o.RPC.Descriptors = descriptors.NewRegistry(cmp.Or(s.o.RPC.MaxDescriptorBytes, grpcport.DefaultOptions().MaxDescriptorBytes))
	s.link = &exchange{transport: t, Link: link.New(s.dispatch, t, link.Options{
		Name: c.Node, Grace: s.o.Link.Grace, Silence: s.o.Link.Silence, Journals: journals, Blobs: blobs, Descriptors: s.o.RPC.Descriptors, Log: s.o.Log,
		Saves: s.services,
	})}
	if s.metrics != nil {
		s.metrics.WatchLink(s.link.state)
	}
	return nil
}

// state returns what the metrics show of the link.
func (x *exchange) state() metrics.Link {
	l := metrics.Link{Up: x.transport.Err() == nil, Ignored: x.Ignored()}
	for _, p := range x.Peers() {
		if p.Connected {
			l.Peers++
		}
	}
	return l
}

// runLink exchanges tasks until the returned function is called, which waits for the end.
func (s *Server) runLink(ctx context.Context, failed chan<- error) (end func()) {
	if s.link == nil {
		return func() {}
	}
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		if err := s.link.Run(ctx); err != nil {
			failed <- fmt.Errorf("link: %w", err)
		}
	})
	return func() {
		stop()
		running.Wait()
		s.link.transport.Close()
	}
}

// LinkError returns why no tasks can be exchanged with other balancers; nil if they can, or
// if there is no link.
func (s *Server) LinkError() error {
	if s.link == nil {
		return nil
	}
	return s.link.transport.Err()
}

// nodes returns the balancers that share the store, and those that exchange tasks with this
// one.
func (s *Server) nodes() (all []dispatch.NodeInfo) {
	if s.cluster != nil {
		all = s.cluster.Nodes()
	}
	if s.link == nil {
		return all
	}
	if !slices.ContainsFunc(all, func(n dispatch.NodeInfo) bool { return n.Self }) {
		all = append(all, dispatch.NodeInfo{Name: s.o.Cluster.Node, Address: s.reachable(), Build: s.o.API.Version, Self: true, LastBeat: -1})
	}
	for _, p := range s.link.Peers() {
		i := slices.IndexFunc(all, func(n dispatch.NodeInfo) bool { return n.Name == p.Name && !n.Self && n.Link == nil })
		if i < 0 {
			i = len(all)
			all = append(all, dispatch.NodeInfo{Name: p.Name, LastBeat: -1})
		}
		all[i].Link = &dispatch.LinkInfo{
			Connected: p.Connected, Draining: p.Draining, Free: p.Free, HandedOver: p.HandedOver, Returned: p.Returned,
			Taken: p.Taken, Refused: p.Refused, RoundTrip: p.RoundTrip, LastHeard: p.LastHeard,
		}
	}
	slices.SortStableFunc(all, func(a, b dispatch.NodeInfo) int { return strings.Compare(a.Name, b.Name) })
	return all
}
