package postgres

import (
	"reparto/internal/core/task"
	"reparto/internal/store/record"
)

// The statements for task.Change.ReplacesContent. They are apart from the others, so that other tasks pay nothing.
const (
	replaceTaskMetadata    = `UPDATE reparto.task` + assignMetadata
	replaceOutcomeMetadata = `UPDATE reparto.outcome` + assignMetadata

	assignMetadata = ` t SET metadata = u.metadata
FROM (SELECT unnest($1::text[]), unnest($2::int[]), unnest($3::bytea[])) u (id, journal, metadata)
WHERE t.id = ANY(ARRAY[u.id]) AND t.journal + 0 = u.journal`
)

// encodeMetadata returns the value of the column metadata.
func encodeMetadata(metadata map[string]string) []byte {
	if len(metadata) == 0 {
		return nil
	}
	return record.AppendContent(nil, &task.Task{Metadata: metadata})
}

// replacements are the stored tasks of some columns whose metadata is replaced.
type replacements struct{ ids, journals, metadata array }

func (r *replacements) add(e *entry, journal int32) {
	r.ids.AddString(e.id)
	r.journals.AddInt32(journal)
	r.metadata.AddBytes(encodeMetadata(e.metadata))
}

// queueMetadata replaces the metadata of those tasks of c that have new one, by one of the statements above.
func (t *transaction) queueMetadata(statement string, c *columns) {
	if r := c.replaced; r != nil {
		t.batch.Queue(statement, &r.ids, &r.journals, &r.metadata)
	}
}
