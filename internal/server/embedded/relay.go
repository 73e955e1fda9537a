package embedded

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"google.golang.org/grpc"

	"reparto/client"
	"reparto/internal/border/outbox"
	"reparto/internal/store/postgres/pgdial"
	"reparto/internal/wire/dial"
)

// pollInterval is the longest wait of a row that another process has written.
const pollInterval = 100 * time.Millisecond

// relay is a running relay of the outbox in the store's database.
type relay struct {
	*outbox.Relay
	stop    context.CancelFunc
	running sync.WaitGroup
}

// startRelay installs or checks the outbox. The relay lasts until close, even if ctx ends.
func startRelay(ctx context.Context, balancer grpc.ClientConnInterface, o Options) (*relay, error) {
	database, err := pgdial.New(o.Store)
	if err != nil {
		return nil, err
	}
	if err := prepareOutbox(ctx, database, o); err != nil {
		return nil, fmt.Errorf("prepare the outbox: %w", err)
	}
	c := client.New(balancer) // of its own, since the application may close the other
	written, unsubscribe := dial.OutboxWrites.Subscribe()
	r := &relay{Relay: outbox.NewRelay(c, outbox.Options{
		Connect: database.Connect, Poll: pollInterval, Written: written, Log: o.Log.With("part", "outbox"),
	})}
	ctx, r.stop = context.WithCancel(context.WithoutCancel(ctx))
	r.running.Go(func() {
		defer unsubscribe()
		defer c.Close()
		r.Run(ctx)
	})
	return r, nil
}

func prepareOutbox(ctx context.Context, database pgdial.Server, o Options) error {
	conn, err := database.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	if o.SkipMigrations {
		return outbox.CheckVersion(ctx, conn)
	}
	_, err = outbox.Install(ctx, conn)
	if errors.Is(err, outbox.ErrNotOwner) {
		o.Log.Warn("the outbox keeps its earlier version", "error", err)
		return nil
	}
	const noPrivilege = "42501"
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == noPrivilege {
		return fmt.Errorf("%w: let this role create the schema reparto_outbox with GRANT CREATE ON DATABASE %s, "+
			"or grant it the use of the existing one", err, pgx.Identifier{database.Database}.Sanitize())
	}
	return err
}

func (r *relay) ready() error {
	err := r.Ready()
	if err == nil || errors.Is(err, outbox.ErrStarting) { // prepareOutbox has just succeeded
		return nil
	}
	return fmt.Errorf("the outbox can't be relayed: %w", err)
}

func (r *relay) close() {
	r.stop()
	r.running.Wait()
}
