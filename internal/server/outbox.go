package server

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"reparto/client"
	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/border/httpport"
	"reparto/internal/border/outbox"
	"reparto/internal/store/postgres/pgdial"
	"reparto/internal/wire/dial"
)

// Outbox configures the relay, which turns the rows of the outbox table into tasks. Applications insert these rows in
// their own transactions, in the database of the balancer's store.
type Outbox struct {
	// Relay makes the balancer enqueue the rows of the outbox. The balancer also creates the outbox's tables, unless
	// Cluster.KeepTables is set.
	Relay bool
	// Principal is the user in whose name, and with whose permissions, the outbox's tasks are enqueued. It is required
	// with Options.Auth, and unused otherwise.
	Principal string
}

// outboxPoll is the longest pause between two polls of the outbox table. Polling is needed because the balancer is not
// notified of rows that other processes insert.
const outboxPoll = 100 * time.Millisecond

// checkOutbox validates the options of the relay.
func (o *Options) checkOutbox() error {
	namesDatabase := InPostgres(o.Outbox.Principal) || pgdial.HasKeywords(o.Outbox.Principal)
	switch {
	case !o.Outbox.Relay:
		return nil
	case !InPostgres(o.Store):
		return errors.New("--outbox needs your application's database: give --store postgres://HOST/DATABASE")
	case namesDatabase:
		// Catch an operator who mistakes --outbox for the address of a database. The flag takes the name of a principal
		// (a user), and only a balancer with --auth uses that name. Without this check, a URL would pass as a name, and
		// the outbox rows in the URL's database would never be enqueued.
		return errors.New("--outbox takes no URL: it relays the database of --store; for another one, run reparto-outbox")
	case o.Auth != "" && o.Outbox.Principal == "":
		return errors.New("with --auth, the tasks of the outbox need an owner: " +
			"give --outbox=NAME, with the principal of your application")
	}
	return nil
}

// relay enqueues the rows of the outbox table as tasks at this Server, by direct calls within the process. To read the
// rows, it borrows a database connection from the store.
type relay struct {
	*outbox.Relay
	close   func()
	turn    *outboxTurn // nil: the relay never leaves the rows to another
	running atomic.Bool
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
	// An unusable outbox is fatal only at the first start. Server.Run can restart the balancer within the process, for
	// example after the database was restored to an earlier state. Such a restart continues despite the error, which
	// the relay reports later.
	if err != nil && !s.restarted {
		return fmt.Errorf("%w: prepare the outbox: %w", ErrStore, err)
	}
	caller := httpport.Caller{Remote: "outbox", Local: s.o.Outbox.Principal}
	c := client.New(relayConn{httpport.NewFront(s.services, s.o.Log).As(caller)})
	written, unsubscribe := dial.OutboxWrites.Subscribe()
	s.relay = &relay{close: func() {
		unsubscribe()
		_ = c.Close() // this client has no network connection, and its calls have ended
	}}
	o := outbox.Options{
		Lend: s.postgres.Lend, Poll: outboxPoll, Written: written, Log: s.o.Log.With("part", "outbox"),
		Problems: s.dispatch.Problems(),
	}
	if s.o.replacedAsOne() {
		s.relay.turn = newOutboxTurn(o.Log, s.cluster.Mail(), func() bool { return s.dispatch.Info().Sessions > 0 })
		o.Yields = s.relay.turn.yields
	}
	s.relay.Relay = outbox.NewRelay(c, o)
	askRelay.Serve(s.cluster.Mail(), s.describeRelay)
	return nil
}

// describeRelay answers the outboxTurn of another balancer.
func (s *Server) describeRelay(context.Context, *linkpb.AskRelay) (*linkpb.RelayState, error) {
	info := s.dispatch.Info()
	accepts := !info.Draining && info.StoreError == nil
	relays := accepts && s.relay.running.Load() && s.relayError() == nil
	return &linkpb.RelayState{Relays: relays, HasWorkers: info.Sessions > 0}, nil
}

// prepareOutbox creates or upgrades the outbox's tables. With Cluster.KeepTables, it only checks their version.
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

// runRelay starts to enqueue the rows of the outbox table in the background, until ctx ends. If this balancer is not
// configured to do so, runRelay instead warns of rows that no other process enqueues. The returned function waits for
// the goroutines to end.
func (s *Server) runRelay(ctx context.Context) (wait func()) {
	var running sync.WaitGroup
	if s.relay != nil {
		s.relay.running.Store(true)
		running.Go(func() {
			defer s.relay.close()
			defer s.relay.running.Store(false)
			s.relay.Run(ctx)
		})
		if s.relay.turn != nil {
			running.Go(func() { s.relay.turn.run(ctx, s.cluster.KnowsOthers()) })
		}
	} else if s.postgres != nil {
		running.Go(func() { unrelayed{s.postgres, s.dispatch.Problems()}.watch(ctx) })
	}
	return running.Wait
}

// relayError returns the error that keeps the relay from enqueueing the outbox's rows. It returns nil if the relay
// works, or if this balancer has no relay.
func (s *Server) relayError() error {
	if s.relay == nil {
		return nil
	}
	err := s.relay.Ready()
	// A relay that is still starting counts as ready, since prepareOutbox has just checked the outbox.
	if err == nil || errors.Is(err, outbox.ErrStarting) {
		return nil
	}
	return fmt.Errorf("the outbox can't be relayed: %w", err)
}

// relayMetrics returns a gatherer that counts the outbox's rows at each scrape, until ctx ends. It returns nil without
// a relay.
func (s *Server) relayMetrics(ctx context.Context) prometheus.Gatherers {
	if s.relay == nil {
		return nil
	}
	return prometheus.Gatherers{prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		rows, err := s.relay.Metrics(ctx)
		if err != nil {
			return nil, nil //nolint:nilerr // the balancer's own metrics show that the database is down
		}
		return rows.Gather()
	})}
}
