package server

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"reparto/internal/border/outbox"
	"reparto/internal/engine/problem"
	"reparto/internal/store/postgres"
	"reparto/internal/wire/loop"
)

const (
	// unrelayedInterval is the time between two checks of the outbox while a row waits there. unrelayedIdle is that
	// time while no row waits.
	unrelayedInterval = 5 * time.Second
	unrelayedIdle     = 10 * time.Second
)

// unrelayed reports if rows wait in the outbox of the store's database, and no process relays them. It runs only in a
// balancer that has no relay of its own.
type unrelayed struct {
	store    *postgres.Store
	problems *problem.Board
}

// watch checks the outbox at intervals, and reports rows that no relay moves. It returns when ctx ends.
func (v unrelayed) watch(ctx context.Context) {
	var earlier outbox.Head
	for interval := unrelayedInterval; loop.Sleep(ctx, interval); {
		head, err := v.look(ctx)
		if err != nil { // no log line, since the dispatcher already reports an outage of the database
			continue
		}
		stuck := head.StuckSince(earlier)
		earlier, interval = head, unrelayedInterval
		if head.Since.IsZero() {
			interval = unrelayedIdle
		}
		if !stuck {
			v.problems.Set(problem.Outbox)
			continue
		}
		v.problems.Set(problem.Outbox, head.Unrelayed())
	}
}

func (v unrelayed) look(ctx context.Context) (head outbox.Head, err error) {
	ctx, cancel := context.WithTimeout(ctx, unrelayedInterval)
	defer cancel()
	err = v.store.LendBriefly(ctx, func(ctx context.Context, conn *pgx.Conn) (err error) {
		head, err = outbox.ReadHead(ctx, conn)
		return err
	})
	return head, err
}
