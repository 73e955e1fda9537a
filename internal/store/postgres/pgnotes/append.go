package pgnotes

import (
	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
)

// held is like changed, for those tasks ($1) that are unfinished in one of some journals ($2).
const held = `WITH stored AS (SELECT ARRAY(
	SELECT ARRAY(SELECT t.journal FROM reparto.task t WHERE t.id = ANY(ARRAY[u.id]) AND length(t.record) > 0) && $2::int[]
	FROM unnest($1::text[]) WITH ORDINALITY u (id, number) ORDER BY number) AS tasks),
` + selectChanged

// Alone collects the changes that have only notes; see task.Change.NotesOf. Its zero value queues
// nothing.
type Alone struct{ all []*task.Change }

// Add adds a change.
func (a *Alone) Add(c *task.Change) { a.all = append(a.all, c) }

// Queue must precede the statements that store tasks. journals are those that the balancer holds.
func (a *Alone) Queue(b *pgx.Batch, journals []int32) {
	if len(a.all) == 0 {
		return
	}
	byTask := make(map[string][]task.Note, len(a.all))
	for _, c := range a.all {
		byTask[c.NotesOf] = append(byTask[c.NotesOf], c.Notes...)
	}
	var c changes
	for id, notes := range byTask {
		c.add(id, notes)
	}
	c.queue(b, held, journals)
}
