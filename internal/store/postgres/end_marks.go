package postgres

import "reparto/internal/core/task"

// The statements for the marks $2 of the kind $1. A mark beside an outcome that is in conflict does no harm. To wait
// for a mark that another balancer deletes could deadlock, and one that stays is deleted later.
const (
	insertEndMarks = `INSERT INTO reparto.setting (kind, name, body) SELECT $1, unnest($2::bytea[]), ''
ON CONFLICT DO NOTHING`
	deleteEndMarks = `DELETE FROM reparto.setting WHERE ctid = ANY(ARRAY(
	SELECT ctid FROM reparto.setting WHERE kind = $1 AND name = ANY($2::bytea[]) FOR UPDATE SKIP LOCKED))`
)

// queueEndMarks stores and deletes all marks of the kind task.EndMark, with one statement for each.
func (t *transaction) queueEndMarks(entries []*entry) {
	var added, deleted []string
	for _, e := range entries {
		added = append(added, e.change.EndMarks...)
		switch s := e.change.Setting; {
		case s == nil || s.Kind != task.EndMark:
		case e.change.Unset:
			deleted = append(deleted, s.Name)
		default:
			added = append(added, s.Name)
		}
	}
	if len(deleted) > 0 {
		t.batch.Queue(deleteEndMarks, int16(task.EndMark), stringArray(deleted))
	}
	if len(added) > 0 {
		t.batch.Queue(insertEndMarks, int16(task.EndMark), stringArray(added))
	}
}
