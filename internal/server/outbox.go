package server

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"reparto/client"
	"reparto/internal/border/httpport"
	"reparto/internal/border/outbox"
	"reparto/internal/store/postgres/pgdial"
	"reparto/internal/wire/dial"
)

// Outbox configures the relay of the outbox in the store's database.
type Outbox struct {
	// Relay installs the outbox unless Cluster.KeepTables is set, and moves its rows to this balancer.
	Relay bool
	// Principal owns their tasks, and its rights apply. It is required with Options.Auth, and unused without.
	Principal string
}

// outboxPoll is the longest wait of a row that another process has written.
const outboxPoll = 100 * time.Millisecond

// checkOutbox validates the options of the relay.
func (o *Options) checkOutbox() error {
	namesDatabase := InPostgres(o.Outbox.Principal) || pgdial.HasKeywords(o.Outbox.Principal)
	switch {
	case !o.Outbox.Relay:
		return nil
	case !InPostgres(o.Store):
		return errors.New("--outbox needs your application's database: give --store postgres://HOST/DATABASE")
	case namesDatabase: // it would be ignored without Auth, and that database's rows would wait
		return errors.New("--outbox takes no URL: it relays the database of --store; for another one, run reparto-outbox")
	case o.Auth != "" && o.Outbox.Principal == "":
		return errors.New("with --auth, the tasks of the outbox need an owner: " +
			"give --outbox=NAME, with the principal of your application")
	}
	return nil
}

// relay is the relay of a Server. It borrows a connection of the store, and calls the balancer within the process.
type relay struct {
	*outbox.Relay
	close func()
}

// openRelay creates the relay, if the options ask for one.
func (s *Server) openRelay(ctx context.Context) error {
	if !s.o.Outbox.Relay {
		return nil
	}
	nameIsUnused := s.o.Outbox.Principal != "" && s.o.Auth == ""
	if nameIsUnused && !s.restarted {
		s.o.Log.Warn("the relay is on: the value of --outbox is the name of a principal, which has no effect without --auth",
			"value", s.o.Outbox.Principal, "do", "give --outbox=false to turn the relay off, or plain --outbox to keep it")
	}
	err := s.postgres.Lend(ctx, s.o.prepareOutbox)
	if err != nil && !s.restarted { // a balancer that has served keeps serving, and its relay reports the error
		return fmt.Errorf("%w: prepare the outbox: %w", ErrStore, err)
	}
	caller := httpport.Caller{Remote: "outbox", Local: s.o.Outbox.Principal}
	c := client.New(httpport.NewFront(s.services, s.o.Log).As(caller))
	written, unsubscribe := dial.OutboxWrites.Subscribe()
	s.relay = &relay{
		Relay: outbox.NewRelay(c, outbox.Options{
			Lend: s.postgres.Lend, Poll: outboxPoll, Written: written, Log: s.o.Log.With("part", "outbox"),
			Stalls: s.dispatch.Stalls(),
		}),
		close: func() {
			unsubscribe()
			_ = c.Close() // it has no connection, and its calls have ended
		},
	}
	return nil
}

// prepareOutbox installs or checks the outbox.
func (o *Options) prepareOutbox(ctx context.Context, conn *pgx.Conn) error {
	if o.Cluster.KeepTables {
		return outbox.CheckVersion(ctx, conn)
	}
	_, err := outbox.Install(ctx, conn)
	if errors.Is(err, outbox.ErrNotOwner) {
		o.Log.Warn("the outbox keeps its earlier version", "error", err)
		return nil
	}
	const noPrivilege = "42501"
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == noPrivilege {
		return fmt.Errorf("%w: let this role create the schema reparto_outbox with GRANT CREATE ON DATABASE %s, "+
			"or grant it the use of the existing one", err, pgx.Identifier{conn.Config().Database}.Sanitize())
	}
	return err
}

// runRelay relays rows until ctx ends, or reports those that lack a relay. The returned function waits for its end.
func (s *Server) runRelay(ctx context.Context) (wait func()) {
	var running sync.WaitGroup
	if s.relay != nil {
		running.Go(func() {
			defer s.relay.close()
			s.relay.Run(ctx)
		})
		if s.link == nil {
			running.Go(func() { s.watchStranded(ctx) })
		}
	} else if s.postgres != nil {
		running.Go(func() { unrelayed{s.o.Log, s.postgres, s.dispatch.Stalls()}.watch(ctx) })
	}
	return running.Wait
}

// relayError returns why rows can't be relayed; nil if they can, or if there is no relay.
func (s *Server) relayError() error {
	if s.relay == nil {
		return nil
	}
	err := s.relay.Ready()
	if err == nil || errors.Is(err, outbox.ErrStarting) { // prepareOutbox has just succeeded
		return nil
	}
	return fmt.Errorf("the outbox can't be relayed: %w", err)
}

// relayMetrics counts the rows at each scrape, until ctx ends. It is empty without a relay.
func (s *Server) relayMetrics(ctx context.Context) prometheus.Gatherers {
	if s.relay == nil {
		return nil
	}
	return prometheus.Gatherers{prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		rows, err := s.relay.Metrics(ctx)
		if err != nil {
			return nil, nil //nolint:nilerr // the balancer's own metrics show the outage
		}
		return rows.Gather()
	})}
}
