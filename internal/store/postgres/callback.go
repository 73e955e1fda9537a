package postgres

import (
	"reparto/internal/core/task"
)

// dueCallbacks selects the callbacks of those tasks ($1) whose outcome is stored as expected
// ($2). So it needs no answer of the balancer to skip changes that were in conflict.
const dueCallbacks = `WITH due AS (
	SELECT u.* FROM (SELECT unnest($1::text[]), unnest($2::bytea[]), unnest($3::text[]), unnest($4::int[]), unnest($5::text[]), unnest($6::bytea[]), unnest($7::smallint[]), unnest($8::bytea[]), unnest($9::bytea[]), unnest($10::bytea[]))
		u (task, outcome, id, journal, function, owner, state, record, payload, metadata)
	WHERE u.outcome = ANY(ARRAY(SELECT o.record FROM reparto.outcome o WHERE o.id = u.task))),
`

const insertCallbacks = dueCallbacks + `replaced AS (DELETE FROM reparto.outcome WHERE id = ANY(ARRAY(SELECT id FROM due)))
INSERT INTO reparto.task AS t (id, journal, function, owner, state, record, payload, metadata)
SELECT id, journal, function, owner, state, record, payload, metadata FROM due
ON CONFLICT (id) DO UPDATE SET state = excluded.state, record = excluded.record, payload = excluded.payload, metadata = excluded.metadata
WHERE t.journal = excluded.journal`

// sendCallbacks stores unnumbered callbacks, each with a message of kind $12. It replaces none,
// since the other balancer may have begun it. Journal $11 stands in for one that was deleted.
const sendCallbacks = dueCallbacks + `inserted AS (
	INSERT INTO reparto.task (id, journal, function, owner, state, record, payload, metadata)
	SELECT id, coalesce((SELECT j.id FROM reparto.journal j WHERE j.id = due.journal), $11), function, owner, state, record, payload, metadata FROM due
	ON CONFLICT (id) DO NOTHING RETURNING id, journal)
INSERT INTO reparto.mail (journal, kind, body) SELECT journal, $12, convert_to(id, 'UTF8') FROM inserted`

// queueCallbacks must follow the statements that store outcomes. It may be repeated.
func (t *transaction) queueCallbacks(entries []*entry) {
	var own, unnumbered *callbacks
	for _, e := range entries {
		switch r := e.change.Callback; {
		case r == nil:
		case r.Unnumbered():
			unnumbered = unnumbered.add(e, int32(r.Journal.ID))
		default:
			journal, _ := t.journalOf(&task.Change{Record: r, New: true}) // a new task always has one
			own = own.add(e, journal)
		}
	}
	if own != nil {
		t.batch.Queue(insertCallbacks, own.args()...)
	}
	if unnumbered != nil {
		t.batch.Queue(sendCallbacks, append(unnumbered.args(), int32(t.s.own), int16(task.CallbackStored))...)
		t.batch.Queue(takeBack, &unnumbered.rows.ids) // after an earlier Write, they may have finished already
		t.batch.Queue(wakeHolders, &unnumbered.rows.journals, int32(t.s.own))
	}
}

// callbacks are the arguments of dueCallbacks.
type callbacks struct{ tasks, rows columns }

// add adds the callback of an entry, and returns c, which may have been nil.
func (c *callbacks) add(e *entry, journal int32) *callbacks {
	if c == nil {
		c = &callbacks{}
	}
	c.tasks.add(&entry{id: e.id, change: task.Change{Record: e.change.Record}}, 0, task.None)
	r := e.change.Callback
	c.rows.add(&entry{id: r.ID, change: task.Change{Record: r, New: true}, payload: r.Payload, metadata: r.Metadata}, journal, r.State)
	return c
}

func (c *callbacks) args() []any {
	return []any{&c.tasks.ids, &c.tasks.records, &c.rows.ids, &c.rows.journals, &c.rows.functions, &c.rows.owners, &c.rows.states, &c.rows.records, &c.rows.payloads, &c.rows.metadata}
}
