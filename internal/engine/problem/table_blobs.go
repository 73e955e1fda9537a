package problem

import (
	"time"

	"reparto/internal/text/shell"
)

// The kinds of blobRows.
const (
	ForeignObjects Kind = "foreign_objects"
)

// blobRows declares the problems of the blob store.
var blobRows = []Row{
	{
		Kind: ForeignObjects, Area: BlobsArea, Severity: Minor, Scope: SeenByAll, Pause: 24 * time.Hour,
		Message: "the blob store has objects of another store, which this balancer never deletes",
		Text:    "the blob store has objects of another store, which this balancer never deletes: {{.count}}, with {{.bytes}} bytes",
		Remedy:  "if another store still uses the blob store, leave them. Otherwise, as after a restore, delete them",
		Command: func(*Fact) []string { return shell.Arguments("blobs gc", nil, "--foreign") },
	},
}
