package postgres

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
)

// ofJournals calls read with the journals that this Store holds.
func ofJournals[T any](ctx context.Context, s *Store, what string, read func(context.Context, []int32) (T, error)) (v T, err error) {
	ctx, end, err := s.begin(ctx)
	if err != nil {
		return v, err
	}
	defer end()
	journals, _, err := s.journals()
	if err != nil {
		return v, err
	}
	err = retryBroken(ctx, s.reads, func() error { v, err = read(ctx, journals); return err })
	return v, s.explain(ctx, what, err)
}

// Shelves counts the cold tasks that this Store holds. It returns task.ErrNoShelves until the tables
// have all indexes of version 3.
func (s *Store) Shelves(ctx context.Context) ([]task.ShelfCount, error) {
	counts, err := ofJournals(ctx, s, "count cold tasks", func(ctx context.Context, journals []int32) ([]task.ShelfCount, error) {
		if err := s.noticeUpgrade(ctx); err != nil || !s.indexed.Load() {
			return nil, err
		}
		return countShelves(ctx, s.reads, journals, s.shelfRows())
	})
	if err == nil && counts == nil { // it is empty, not nil, if the tables were read
		return nil, task.ErrNoShelves
	}
	return counts, err
}

// ReadCold returns cold tasks that this Store holds, with the same fields as Load.
func (s *Store) ReadCold(ctx context.Context, q *task.ColdQuery) (*task.ColdPages, error) {
	return ofJournals(ctx, s, "read cold tasks", func(ctx context.Context, journals []int32) (*task.ColdPages, error) {
		return s.readCold(ctx, journals, q)
	})
}

// Contents returns the payloads and metadata of unfinished tasks, up to about maxBytes.
func (s *Store) Contents(ctx context.Context, ids []string, maxBytes int) ([]task.Content, error) {
	return ofJournals(ctx, s, "read payloads", func(ctx context.Context, _ []int32) ([]task.Content, error) {
		return readContents(ctx, s.reads, ids, maxBytes)
	})
}

// queueUpdate stores later changes of unfinished tasks; see updateTasks.
func (t *transaction) queueUpdate(c *columns, returning string) *pgx.QueuedQuery {
	update := &updatesWithoutPhase
	if t.s.hasPhases.Load() {
		update = &updatesWithPhase
	}
	if c.marks.Used {
		return t.batch.Queue(update.marked+returning, c.marks.Args(&c.ids, &c.journals, &c.states, &c.records, &c.messages)...)
	}
	// Only the holder changes a warm task, once its columns are filled. The statement that returns IDs decides.
	if returning == "" && t.s.plain.Load() && slices.ContainsFunc(c.entries, func(e *entry) bool { return e.change.Record.HasNotes() }) {
		return t.batch.Queue(update.newest, &c.ids, &c.journals, &c.states, &c.records, &c.messages)
	}
	return t.batch.Queue(update.tasks+returning, &c.ids, &c.journals, &c.states, &c.records, &c.messages)
}

// queueSwappedMarks gives their index entries to the cold tasks that swaps have inserted.
func (t *transaction) queueSwappedMarks() {
	for _, e := range t.swaps {
		if e.change.Cold != nil {
			c := &columns{}
			journal, _ := t.journalOf(&e.change)
			c.add(e, journal, e.change.Record.State)
			t.batch.Queue(markTasks, c.marks.Args(&c.ids, &c.journals, &c.records)...)
		}
	}
}

// queueSparingCold queues a deletion, with a further condition if the tables can have cold tasks.
func (t *transaction) queueSparingCold(deletion, condition string, args []any, more ...any) {
	if t.s.upgraded.Load() {
		deletion, args = deletion+condition, append(args, more...)
	}
	t.batch.Queue(deletion, args...)
}
