package problem

import (
	"time"

	"reparto/internal/text/shell"
)

// The kinds of blobRows.
const (
	UploadsRefused Kind = "uploads_refused"
	ForeignObjects Kind = "foreign_objects"
)

// blobRows declares the problems of the blob store.
var blobRows = []Row{
	{
		Kind: UploadsRefused, Area: BlobsArea, Severity: Severe, Scope: Shared,
		Message: "the blob store refuses uploads",
		Text:    "uploads of {{.bytes}} bytes are refused: {{.error}}",
		Remedy:  "remove that cause. If the blob store is full, delete finished tasks, and then free their objects",
		Command: func(*Fact) []string { return shell.Arguments("blobs gc", nil) },
	},
	{
		Kind: ForeignObjects, Area: BlobsArea, Severity: Minor, Scope: SeenByAll, Pause: 24 * time.Hour,
		Message: "the blob store has objects of another store, which this balancer never deletes",
		Text:    "the blob store has objects of another store, which this balancer never deletes: {{.count}}, with {{.bytes}} bytes",
		Remedy:  "if another store still uses the blob store, leave them. Otherwise, as after a restore, delete them",
		Command: func(*Fact) []string { return shell.Arguments("blobs gc", nil, "--foreign") },
	},
}
