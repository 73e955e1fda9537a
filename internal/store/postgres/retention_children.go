package postgres

// parentInRecord finds the ID of a task's parent in its escaped record: tag 5, a length, the ID, and the
// beginning of field 6. Unlike a function, it works with tables of any version. A further match in some
// text can only keep the row for longer.
const parentInRecord = `\\205(?:\\200\x01|\\\\|[^\\])([A-Za-z0-9._:@-]+)\\206\x08`

// neededChild is like neededOutcome, for the parent of the outcome o. A parent that is a child itself counts
// until it is deleted, since its own parent may keep it; see task.Record.KeepsChild.
const neededChild = `CASE WHEN ` + isChild + ` THEN EXISTS (SELECT FROM regexp_matches(encode(o.record, 'escape'), $re$` + parentInRecord + `$re$, 'g') parent
	WHERE EXISTS (SELECT FROM reparto.task t WHERE t.id = ANY(parent) AND length(t.record) > 0)
	OR EXISTS (SELECT FROM reparto.outcome p WHERE p.id = ANY(parent) AND p.state + 0 <> 4
		AND (p.forget_at > now() OR ` + isChild + `))) ELSE false END`
