package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"reparto/internal/core/task"
)

// moveHomes takes the journals of this Store ($1), the functions ($2), and what describes the balancer. The
// new journal is not counted, so its adopter counts its cold tasks. Kind 4 is task.Home.
const moveHomes = `WITH homes AS (
	SELECT name FROM reparto.setting WHERE kind = 4 AND name = ANY($2::bytea[])
	AND body = ANY(ARRAY(SELECT unnest($1::int[])::text::bytea)) FOR UPDATE),
next AS (
	INSERT INTO reparto.journal (name, epoch, beat, holder_name, address, build, since)
	SELECT $3, 0, 1, $3, $4, $5, now() WHERE EXISTS (SELECT FROM homes) RETURNING id),
swapped AS (
	UPDATE reparto.setting SET body = (SELECT id FROM next)::text::bytea WHERE kind = 4 AND name = ANY(ARRAY(SELECT name FROM homes))),
found AS (
	SELECT id, journal, shelf, bytes, seq FROM reparto.task WHERE ` + phase + ` = ANY('{1,2,3}')
	AND function COLLATE "C" = ANY(ARRAY(SELECT convert_from(name, 'UTF8') COLLATE "C" FROM homes)) AND journal - 0 = ANY($1::int[])),
moved AS (UPDATE reparto.task SET journal = (SELECT id FROM next) WHERE id = ANY(ARRAY(SELECT id FROM found)))
INSERT INTO reparto.shelf AS s SELECT journal, shelf, -count(*), -sum(bytes), max(seq) FROM found
WHERE shelf IS NOT NULL GROUP BY journal, shelf` + addToCounts

// MoveHomes moves those of the functions' homes that this Store holds to a new journal without a holder, in
// one transaction with all their tasks that it holds. It returns the journal of each function afterwards.
func (s *Store) MoveHomes(ctx context.Context, functions []string) (journals map[string]uint32, _ error) {
	ctx, end, err := s.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	select {
	case s.writing <- struct{}{}:
		defer func() { <-s.writing }()
	case <-ctx.Done():
		return nil, s.explain(ctx, "move homes", ctx.Err())
	}
	err = s.whileHeld(ctx, func(conn *pgxpool.Conn) (err error) {
		journals, err = s.moveHomes(ctx, conn, functions)
		return err
	})
	return journals, s.explain(ctx, "move homes", err)
}

func (s *Store) moveHomes(ctx context.Context, conn *pgxpool.Conn, functions []string) (map[string]uint32, error) {
	t := s.alone()
	var err error
	if t.journals, t.epochs, err = s.journals(); err != nil {
		return nil, err
	}
	names := make([][]byte, len(functions))
	for i, name := range functions {
		names[i] = []byte(name)
	}
	var homes []task.Setting
	t.begin()
	t.batch.Queue(moveHomes, t.journals, names, s.o.Node, s.o.Address, s.o.Build)
	t.batch.Queue(notify, s.notification(swapAnnounced))
	t.batch.Queue("SELECT name, body FROM reparto.setting WHERE kind = 4 AND name = ANY($1::bytea[])", names).Query(func(rows pgx.Rows) (err error) {
		homes, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (task.Setting, error) {
			var name, body []byte
			err := row.Scan(&name, &body)
			return task.Setting{Kind: task.Home, Name: string(name), Body: body}, err
		})
		return err
	})
	err = t.commit(ctx, conn, true)
	return task.Homes(homes), err
}
