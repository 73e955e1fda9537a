package postgres

import "reparto/internal/core/task"

// insertCallbacks stores the callbacks of those tasks ($1) whose outcome is stored as expected
// ($2). So it needs no answer of the balancer to skip changes that were in conflict.
const insertCallbacks = `WITH due AS (
	SELECT u.* FROM (SELECT unnest($1::text[]), unnest($2::bytea[]), unnest($3::text[]), unnest($4::int[]), unnest($5::text[]), unnest($6::bytea[]), unnest($7::smallint[]), unnest($8::bytea[]), unnest($9::bytea[]), unnest($10::bytea[]))
		u (task, outcome, id, journal, function, owner, state, record, payload, metadata)
	WHERE u.outcome = ANY(ARRAY(SELECT o.record FROM reparto.outcome o WHERE o.id = u.task))),
replaced AS (DELETE FROM reparto.outcome WHERE id = ANY(ARRAY(SELECT id FROM due)))
INSERT INTO reparto.task AS t (id, journal, function, owner, state, record, payload, metadata)
SELECT id, journal, function, owner, state, record, payload, metadata FROM due
ON CONFLICT (id) DO UPDATE SET state = excluded.state, record = excluded.record, payload = excluded.payload, metadata = excluded.metadata
WHERE t.journal = excluded.journal`

// queueCallbacks must follow the statements that store outcomes. It may be repeated.
func (t *transaction) queueCallbacks(entries []*entry) {
	var tasks, c *columns
	for _, e := range entries {
		r := e.change.Callback
		if r == nil {
			continue
		}
		if c == nil {
			tasks, c = &columns{}, &columns{}
		}
		tasks.add(&entry{id: e.id, change: task.Change{Record: e.change.Record}}, 0, task.None)
		callback := &entry{id: r.ID}
		callback.store(&task.Change{Record: r, New: true})
		c.add(callback, int32(t.s.own), r.State)
	}
	if c != nil {
		t.batch.Queue(insertCallbacks, &tasks.ids, &tasks.records, &c.ids, &c.journals, &c.functions, &c.owners, &c.states, &c.records, &c.payloads, &c.metadata)
	}
}
