package postgres

import (
	"cmp"
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"reparto/internal/store/postgres/pginspect"
	"reparto/internal/store/record"
)

// Inspection describes a database as the balancers would use it.
type Inspection = pginspect.Inspection

// Inspect examines a database and changes nothing. cluster is as in Options. It returns an
// error if the server can't be asked.
func Inspect(ctx context.Context, location, cluster string) (*Inspection, error) {
	server, err := newServer(location)
	if err != nil {
		return nil, err
	}
	s := &Store{server: server}
	conn, err := s.Connect(ctx)
	if errors.Is(err, pgconn.ErrReadOnlyConnection) { // no host takes writes
		s.ReadOnly = true
		conn, err = s.Connect(ctx)
	}
	if err != nil {
		return nil, s.explain(ctx, "connect", err)
	}
	defer conn.Close(context.WithoutCancel(ctx))
	i := &Inspection{Settings: map[string]string{}}
	err = s.inspect(ctx, conn, i, cmp.Or(cluster, DefaultCluster))
	if err == nil {
		i.Sessions = s.CheckSessions(ctx, conn)
	}
	return i, s.explain(ctx, "examine the database", err)
}

func (s *Store) inspect(ctx context.Context, conn *pgx.Conn, i *Inspection, cluster string) error {
	if err := i.ReadServer(ctx, conn); err != nil {
		return err
	}
	var readsFrom int
	if i.HasTables, i.NeedsTables, readsFrom, i.Tables = version(ctx, conn, cluster); i.Tables != nil || i.HasTables == 0 {
		return nil
	}
	if readsFrom > record.Generation {
		i.Tables = tooNew(i.HasTables)
		return nil
	}
	rows, err := conn.Query(ctx, selectJournals)
	if err == nil {
		i.Journals, err = pgx.CollectRows(rows, s.journalInfo)
	}
	return err
}
