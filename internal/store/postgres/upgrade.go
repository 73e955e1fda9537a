package postgres

import (
	"context"
	"errors"
	"time"
)

const (
	// lockPause is the wait before another attempt to get a lock.
	lockPause = time.Second
	// upgradeWait is how long Open waits for the upgrade of tables that it can use as they are.
	upgradeWait = 5 * time.Second
)

// upgrade carries out the missing steps while other balancers work. It holds their writes up
// only briefly, and instead waits for transactions that use the tables, until ctx ends.
// After an interruption it continues with the partitions that are left.
func (v server) upgrade(ctx context.Context, cluster string) (from, to int, err error) {
	conn, err := v.Connect(ctx)
	if err != nil {
		return 0, 0, err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	if from, _, _, err = version(ctx, conn, cluster); err != nil {
		return 0, 0, err
	}
	checkSession := func() error { return v.CheckSessions(ctx, conn) }
	for repeats := false; ; {
		if err = nil; from == 1 && to == 0 {
			err = addKeys(ctx, conn, repeats, checkSession)
		}
		if err == nil && to == 0 {
			var before, after int
			if before, after, err = migrate(ctx, conn, cluster, steps); err == nil {
				from, to = before, after
			}
		}
		if err == nil {
			err = buildIndexes(ctx, conn, checkSession)
		}
		if err == nil {
			err = buildEdges(ctx, conn)
		}
		switch {
		case isCode(err, duplicateKey) && !repeats:
			repeats = true
		case isCode(err, lockTimeout), isCode(err, noTable) && to > 0, errors.Is(err, errAgain):
			select {
			case <-time.After(lockPause):
			case <-ctx.Done():
				return 0, 0, ctx.Err()
			}
		default:
			return from, to, err
		}
	}
}

// upgradeAside upgrades the tables on a connection of its own. It returns when that is done
// or after upgradeWait; the upgrade then goes on until the Store is closed.
func (s *Store) upgradeAside(ctx context.Context) {
	done := make(chan struct{})
	s.work.Go(func() {
		defer close(done)
		from, to, err := s.upgrade(s.life, s.o.Cluster)
		if err == nil {
			err = s.noticeUpgrade(s.life)
		}
		if err == nil && from < to { // 0.3.0 did not note what its tasks need
			err = s.surveyReaders(s.life)
		}
		switch {
		case s.life.Err() != nil:
		case err != nil:
			s.o.Log.Warn(`the tables were not changed, and the balancer uses them as they are; run "client store migrate"`, "error", s.explain(s.life, "change the tables", err))
		case from < to:
			s.o.Log.Info("the tables were changed", "database", s.Database, "from_version", from, "to_version", to)
		}
	})
	select {
	case <-done:
	case <-ctx.Done():
	case <-time.After(upgradeWait):
		s.o.Log.Info("the tables are being changed, which waits for open transactions; the balancer uses them meanwhile", "database", s.Database)
	}
}
