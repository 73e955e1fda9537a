package postgres

import (
	"context"
	"maps"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
)

// fence makes all later writes fail, and returns their error: the first reason that it was given.
func (s *Store) fence(reason error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fenced == nil {
		s.fenced = reason
		if s.stopListening != nil { // Receive reports it at once
			s.stopListening()
		}
	}
	return s.fenced
}

// storedJournal is a row of reparto.journal. It is zero if there is none.
type storedJournal struct {
	epoch uint32
	mine  bool
}

// verify compares the database with what this Store believes of it, and fences the Store if they
// differ. It returns the number of each lane's writes that the database has. The error is that of a query.
func (s *Store) verify(ctx context.Context, db querier) (written []uint64, err error) {
	s.mu.Lock()
	held, counting := maps.Clone(s.held), s.counting
	s.mu.Unlock()
	if !counting {
		return nil, nil
	}
	written, whole, err := s.lanes.readCounts(ctx, db)
	var stored map[uint32]storedJournal
	if err == nil {
		stored, err = s.storedJournals(ctx, db)
	}
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	maps.DeleteFunc(held, func(id, _ uint32) bool { return s.held[id] == 0 }) // dropEmpty has deleted it meanwhile
	s.mu.Unlock()
	if reason := compareJournals(held, stored, s.own, whole); reason != nil {
		_ = s.fence(reason) // the next call reports it
	}
	return written, nil
}

func (s *Store) storedJournals(ctx context.Context, db querier) (map[uint32]storedJournal, error) {
	stored := map[uint32]storedJournal{}
	var id uint32
	var j storedJournal
	rows, _ := db.Query(ctx, "SELECT id, epoch, coalesce(holder = $1, false) FROM reparto.journal", s.holder) // rows has the error
	_, err := pgx.ForEachRow(rows, []any{&id, &j.epoch, &j.mine}, func() error {
		stored[id] = j
		return nil
	})
	return stored, err
}

// compareJournals returns why a Store that holds journals in these epochs must not write any more, or
// nil. whole says that the database has all its writes.
func compareJournals(held map[uint32]uint32, stored map[uint32]storedJournal, own uint32, whole bool) error {
	wentBack := !whole
	for id, epoch := range held {
		switch j, exists := stored[id]; {
		case !j.mine && j.epoch > epoch:
			return task.ErrFenced
		case !exists && id == own && whole: // its adopter has deleted it
			return task.ErrFenced
		case !j.mine || j.epoch < epoch:
			wentBack = true
		}
	}
	if wentBack {
		return task.ErrWentBack
	}
	return nil
}

// fenceForLoss fences a Store that has found one of its journals not to be its own, and returns why.
func (s *Store) fenceForLoss(ctx context.Context, db querier) error {
	if _, err := s.verify(ctx, db); err != nil {
		return err
	}
	return s.fence(task.ErrFenced)
}
